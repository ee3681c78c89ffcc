#include "replication/types/hash/hash.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>

#include "replication/types/collections/collection.h"
#include "replication/types/data_type.h"
#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"

namespace kindred::types {
namespace {

/// A number for each field. It is an expiry time, kNoFieldTtl or field_result::kMissing.
using FieldTimes = std::map<std::string_view, int64_t>;
static_assert(kNoFieldTtl == field_result::kNoTtl);

/// Returns what a request's time makes of a field's number.
int64_t resulting_field_time(int64_t requested, uint64_t now_ms) {
  const bool deletes = requested != kNoFieldTtl && requested <= static_cast<int64_t>(now_ms);
  return deletes ? field_result::kMissing : requested;
}

int64_t field_change_for(int64_t time) {
  return time == field_result::kMissing ? field_change::kDeleted
         : time == kNoFieldTtl          ? field_change::kTtlRemoved
                                        : field_change::kTtlSet;
}

/// Returns the TTL of a field, or nullopt if the field does not exist.
std::optional<ResolvedField> live_field(const Elements& fields, std::string_view name) {
  ResolvedField field;
  bool exists = false;
  fields.visit_versions(name, [&](const Sibling& version, bool is_alive) {
    field.add(version);
    exists = exists || is_alive;
  });
  return exists ? std::optional(field) : std::nullopt;
}

int64_t field_time_of(const Elements& fields, std::string_view name) {
  const std::optional<ResolvedField> field = live_field(fields, name);
  return field ? as_field_time(field->expire_at_ms()) : field_result::kMissing;
}

/// Deletes the fields that are to be missing, and replaces the TTL records of the others. Removing
/// a TTL also writes a record, so that it wins over an earlier HEXPIRE that it has not seen.
void store_field_times(const FieldTimes& times, ElementEditor& editor) {
  for (const auto& [name, time] : times) {
    const bool deletes = time == field_result::kMissing;
    editor.visit_versions(name, [&](const Sibling& version, bool) {
      if (deletes || is_ttl_record(version)) {
        editor.erase_version(version);
      }
    });
    if (time != field_result::kMissing) {
      editor.add(new_ttl_record(name, {time == kNoFieldTtl ? 0 : static_cast<uint64_t>(time)}));
    }
  }
}

/// Evaluates NX, XX, GT and LT, for which a field without a TTL expires infinitely late.
bool meets_ttl_condition(int64_t time, uint64_t conditions, int64_t current) {
  const uint64_t met = current == kNoFieldTtl
                           ? field_flag::kIfNoTtl | field_flag::kIfEarlier
                           : field_flag::kIfTtl | (time > current ? field_flag::kIfLater : 0) |
                                 (time < current ? field_flag::kIfEarlier : 0);
  return (conditions & ~met) == 0;
}

int64_t result_of_expire(int64_t time, uint64_t conditions, int64_t current, int64_t wanted) {
  if (current == field_result::kMissing || (current == kNoFieldTtl && wanted == kNoFieldTtl)) {
    return current;
  }
  if (!meets_ttl_condition(time, conditions, current)) {
    return field_result::kRefused;
  }
  return wanted == field_result::kMissing ? field_result::kDeleted : field_result::kChanged;
}

bool meets_set_conditions(uint64_t conditions, std::span<const Element> fields,
                          const Elements& stored, bool has_key) {
  if (conditions == 0) {
    return true;
  }
  const auto missing = static_cast<size_t>(std::ranges::count_if(
      fields, [&stored](const Element& field) { return !live_field(stored, field.name); }));
  const uint64_t met = (has_key ? field_flag::kIfKeyPresent : field_flag::kIfKeyAbsent) |
                       (missing == 0 ? field_flag::kIfAllExist : 0) |
                       (missing == fields.size() ? field_flag::kIfNoneExists : 0);
  return (conditions & ~met) == 0;
}

/// Writes values without changing their TTLs, as HINCRBY does.
void put_fields_keeping_ttls(std::span<const Element> fields, ElementEditor& editor) {
  std::map<std::string_view, FieldTtl> kept;
  for (size_t i = 0; i < fields.size() && editor.has_field_ttls(); ++i) {
    if (const auto field = live_field(editor, fields[i].name); field && field->ttl()) {
      // The TTL keeps the time at which it was set, so that a concurrent change of it wins.
      kept[fields[i].name] = {field->expire_at_ms(), field->ttl()->set_at};
    }
  }
  editor.put(fields);
  for (const auto& [name, ttl] : kept) {
    editor.add(new_ttl_record(name, ttl));
  }
}

/// Returns whether the items are pairs, optionally followed by a valid expiry time for each.
bool has_valid_field_expiries(std::span<const std::string_view> items) {
  const auto is_valid = [](int64_t time) {
    return time >= kNoFieldTtl && time <= static_cast<int64_t>(kFieldExpiryMsMax);
  };
  return items.size() % 2 == 0 || (items.back().size() == items.size() / 2 * sizeof(int64_t) &&
                                   std::ranges::all_of(field_expiries_in(items), is_valid));
}

/// Counts the versions that have not expired with their key, and whose expiry has not been
/// announced.
size_t unretired_versions(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  return static_cast<size_t>(std::ranges::count_if(state.siblings, [&](const Sibling& sibling) {
    const uint64_t at_ms = expiry.removal_time_ms(sibling);
    return at_ms == 0 || at_ms > now_ms;
  }));
}

/// Removes or retires the fields that expired by `until_ms`, and returns their number.
size_t dispose_of_expired(uint64_t until_ms, bool retires, State* state) {
  const State before = *state;  // The names point into its values.
  const ResolvedFields fields(before);
  std::set<std::string_view> due;
  for (const auto& [name, field] : fields.all()) {
    const uint64_t at_ms = field.expire_at_ms();
    if (at_ms > (retires ? kRetiredFieldMs : 0) && at_ms <= until_ms) {
      due.insert(due.end(), name);
    }
  }
  erase_siblings(*state, [&](const Sibling& sibling) {
    return (retires ? is_ttl_record(sibling) : sibling.type == kTypeHash) &&
           due.contains(field_name_of(sibling));
  });
  if (retires) {
    for (const std::string_view name : due) {
      // The record keeps its timestamps, so it overrides no write that the original did not.
      const ResolvedField& field = *fields.find(name);
      FieldTtl retired = *field.ttl();
      retired.expire_at_ms = kRetiredFieldMs;
      state->siblings.push_back(new_ttl_record(name, retired));
      if (const Counter* counter = field.counter()) {
        const auto retire = [](CounterTtl old) { return CounterTtl{old.set_at, kRetiredFieldMs}; };
        counter->rewrite(retire, until_ms).apply_to(state);
      }
    }
  }
  return due.size();
}

/// Each field of a hash is an element with a name and a value.
class HashType final : public DataType {
 public:
  HashType()
      : DataType({.tag = kTypeHash,
                  .name = "hash",
                  .has_values = true,
                  .has_fields = true,
                  .ordered_elements_max = kCompactElementsMax}) {}

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    if (!fits_listpack(elements(state, now_ms), kCompactElementsMax)) {
      return "hashtable";
    }
    return std::ranges::any_of(state.siblings, is_ttl_record) ? "listpackex" : "listpack";
  }

  bool can_restore(std::span<const std::string_view> items) const override {
    return items.size() >= 2 && has_valid_field_expiries(items);
  }

  bool is_counted(const Sibling& element) const override { return !is_ttl_record(element); }

  bool is_same_element(const Sibling& a, const Sibling& b) const override {
    return !is_ttl_record(a) && !is_ttl_record(b) && DataType::is_same_element(a, b);
  }
};

}  // namespace

const DataType& hash_type() {
  static const HashType type;
  return type;
}

std::vector<int64_t> Hash::expiry_times(Names names) {
  const Elements fields = key_.read(type_);
  std::vector<int64_t> times;
  for (const std::string_view name : names) {
    times.push_back(field_time_of(fields, name));
  }
  return times;
}

bool Hash::update(
    std::string_view name,
    FunctionRef<std::optional<std::string>(std::optional<std::string_view>)> compute) {
  return key_.write(type_, [&](ElementEditor& editor, const MutationLimits& limits) {
    const auto found = editor.find(name);
    const auto value = compute(found ? std::optional(found->value) : std::nullopt);
    if (!value) {
      return false;
    }
    const Element field{name, *value};
    if (!has_room_for(key_, {&field, 1}, editor, limits)) {
      return false;
    }
    if (!editor.put_increment(field)) {
      put_fields_keeping_ttls({&field, 1}, editor);
    }
    return true;
  });
}

bool Hash::put_if_absent(const Element& field) {
  return key_.write(type_, [&](ElementEditor& editor, const MutationLimits& limits) {
    return !editor.find(field.name) && has_room_for(key_, {&field, 1}, editor, limits) &&
           editor.put({&field, 1}) > 0;
  });
}

std::optional<int64_t> Hash::increment(std::string_view name, int64_t by) {
  int64_t number = 0;
  const bool is_written = update(name, [&](auto old) -> std::optional<std::string> {
    if (old && !parse_integer(*old, &number)) {
      return std::nullopt;
    }
    if (__builtin_add_overflow(number, by, &number)) {
      key_.fail(OutcomeCode::kOverflow);
      return std::nullopt;
    }
    return std::to_string(number);
  });
  return is_written ? std::optional(number) : std::nullopt;
}

std::optional<std::string> Hash::increment_by_float(std::string_view name, long double by) {
  std::optional<std::string> sum;
  update(name, [&](auto old) {
    if (long double number = 0; !old || parse_long_double(*old, &number)) {
      if (is_finite(number + by)) {
        sum = format_long_double(number + by);
      } else {
        key_.fail(OutcomeCode::kNanOrInfinity);
      }
    }
    return sum;
  });
  return sum;
}

int64_t Hash::expire(Names names, int64_t time, uint64_t conditions,
                     std::vector<int64_t>* results) {
  const int64_t wanted = resulting_field_time(time, key_.now_ms());
  const auto apply = [&](ElementEditor& editor, const MutationLimits&) {
    FieldTimes changed;
    results->clear();
    for (const std::string_view name : names) {
      const int64_t current = changed.contains(name) ? wanted : field_time_of(editor, name);
      results->push_back(result_of_expire(time, conditions, current, wanted));
      if (results->back() >= field_result::kChanged) {
        changed[name] = wanted;
      }
    }
    for (const auto& [name, at_ms] : changed) {
      if (at_ms != field_result::kMissing) {
        editor.renew_increments(name, at_ms == kNoFieldTtl ? 0 : static_cast<uint64_t>(at_ms));
      }
    }
    store_field_times(changed, editor);
    return !changed.empty();
  };
  return key_.write(type_, apply) ? field_change_for(wanted) : 0;
}

int64_t Hash::set_expiring(std::span<const Element> fields, int64_t time, uint64_t conditions) {
  int64_t changes = field_change::kValueSet;
  const auto apply = [&](ElementEditor& editor, const MutationLimits& limits) {
    if (!has_room_for(key_, fields, editor, limits) ||
        !meets_set_conditions(conditions, fields, editor, !editor.is_new_key)) {
      return false;
    }
    if (time == kKeepFieldTtl) {
      put_fields_keeping_ttls(fields, editor);
      return true;
    }
    const int64_t wanted = resulting_field_time(time, key_.now_ms());
    if (wanted != field_result::kMissing) {
      editor.put(fields);
    } else if (editor.is_new_key) {
      key_.add_effects(effect::kCreated | effect::kRemoved);  // Redis emits both events.
    }
    if (time != kNoFieldTtl) {
      FieldTimes times;
      for (const Element& field : fields) {
        times[field.name] = wanted;
      }
      store_field_times(times, editor);
      changes |= field_change_for(wanted);
    }
    return true;
  };
  return key_.write(type_, apply) ? changes : 0;
}

std::string encode_field_numbers(std::span<const int64_t> numbers) {
  std::string bytes;
  for (const int64_t number : numbers) {
    put(&bytes, number);
  }
  return bytes;
}

std::vector<int64_t> field_expiries_in(Names items) {
  const std::string_view bytes = items.size() % 2 == 0 ? std::string_view() : items.back();
  std::vector<int64_t> times(bytes.size() / sizeof(int64_t));
  PackedDecoder decoder(bytes);
  for (int64_t& time : times) {
    decoder.read(&time);
  }
  return times;
}

void restore_fields(std::span<const Element> fields, std::span<const int64_t> expiries,
                    ElementEditor& editor, uint64_t now_ms) {
  FieldTimes times;
  for (size_t i = 0; i < expiries.size(); ++i) {
    if (expiries[i] != kNoFieldTtl) {
      times[fields[i].name] = resulting_field_time(expiries[i], now_ms);
    }
  }
  std::vector<Element> alive;
  std::ranges::copy_if(fields, std::back_inserter(alive), [&times](const Element& field) {
    const auto found = times.find(field.name);
    return found == times.end() || found->second != field_result::kMissing;
  });
  editor.put(alive);
  store_field_times(times, editor);
}

State expired_fields_of(const Operation& operation, const Collection& all, size_t* other_fields) {
  const FieldExpiryIndex& index = all.field_expiries();
  const size_t first = operation.has_flag(op_flag::kOnlyRetire) ? index.leftovers() : 0;
  const size_t due = index.first_unexpired(all.secondary(), operation.expired_by_ms);
  const size_t end = std::min(due, first + kExpiredFieldsPerRequest);
  *other_fields = all.count_at(kRetiredFieldMs) - (end - std::min<size_t>(end, index.leftovers()));
  return all.expiring_fields(first, end - first);
}

Outcome remove_expired_fields(const Operation& operation, State* state, size_t other_fields,
                              uint64_t now_ms) {
  const size_t versions_before = unretired_versions(*state, now_ms);
  const size_t fields = dispose_of_expired(std::min(operation.expired_by_ms, now_ms),
                                           operation.has_flag(op_flag::kOnlyRetire), state);
  const size_t versions = unretired_versions(*state, now_ms);
  Outcome outcome;
  outcome.applied = fields > 0;
  const bool has_expired = versions < versions_before;
  outcome.detail = FieldRemoval{.has_expired = has_expired,
                                .is_emptied = has_expired && versions + other_fields == 0,
                                .may_have_more = fields >= kExpiredFieldsPerRequest};
  return outcome;
}

}  // namespace kindred::types
