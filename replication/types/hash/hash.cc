#include "replication/types/hash/hash.h"

#include <algorithm>
#include <map>
#include <set>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/items.h"
#include "replication/types/packing.h"
#include "replication/types/type_table.h"

namespace kindred::types {
namespace {

/// A number for each field. It is an expiry time, kNoFieldTtl or field_result::kMissing.
using FieldTimes = std::map<std::string_view, int64_t>;
static_assert(kNoFieldTtl == field_result::kNoTtl);

int64_t as_field_time(uint64_t expire_at_ms) {
  return expire_at_ms == 0 ? kNoFieldTtl : static_cast<int64_t>(expire_at_ms);
}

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

std::vector<int64_t> field_times_of(std::span<const std::string_view> names, const State& state,
                                    uint64_t now_ms) {
  const ResolvedFields ttls(state);
  std::vector<int64_t> times;
  for (const auto& found : Elements(state, kTypeHash, now_ms).find(names)) {
    times.push_back(found ? as_field_time(ttls.expire_at_ms(found->name)) : field_result::kMissing);
  }
  return times;
}

/// Deletes the fields that are to be missing, and replaces the TTL records of the others. Removing
/// a TTL also writes a record, so that it wins over an earlier HEXPIRE that it has not seen.
void store_field_times(const FieldTimes& times, State* state) {
  erase_siblings(*state, [&times](const Sibling& sibling) {
    const auto found = sibling.type == kTypeHash ? times.find(field_name_of(sibling)) : times.end();
    return found != times.end() &&
           (is_ttl_record(sibling) || found->second == field_result::kMissing);
  });
  for (const auto& [name, time] : times) {
    if (time != field_result::kMissing) {
      state->siblings.push_back(
          new_ttl_record(name, {time == kNoFieldTtl ? 0 : static_cast<uint64_t>(time)}));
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

std::vector<std::string_view> names_of_fields(std::span<const Element> fields) {
  std::vector<std::string_view> names;
  for (const Element& field : fields) {
    names.push_back(field.name);
  }
  return names;
}

bool meets_set_conditions(uint64_t conditions, std::span<const Element> fields, const State& state,
                          uint64_t now_ms, bool has_key) {
  if (conditions == 0) {
    return true;
  }
  const auto missing = static_cast<size_t>(std::ranges::count(
      field_times_of(names_of_fields(fields), state, now_ms), field_result::kMissing));
  const uint64_t met = (has_key ? field_flag::kIfKeyPresent : field_flag::kIfKeyAbsent) |
                       (missing == 0 ? field_flag::kIfAllExist : 0) |
                       (missing == fields.size() ? field_flag::kIfNoneExists : 0);
  return (conditions & ~met) == 0;
}

/// Writes values without changing their TTLs, as HINCRBY does.
void put_fields_keeping_ttls(std::span<const Element> fields, State* state, uint64_t now_ms,
                             const MutationLimits& limits) {
  std::map<std::string_view, FieldTtl> kept;
  if (const ResolvedFields ttls(*state); !ttls.all().empty()) {
    const auto found = Elements(*state, kTypeHash, now_ms).find(names_of_fields(fields));
    for (size_t i = 0; i < fields.size(); ++i) {
      const ResolvedField* field = found[i] ? ttls.find(fields[i].name) : nullptr;
      if (field != nullptr && field->ttl()) {
        // The TTL keeps the time at which it was set, so that a concurrent change of it wins.
        kept[fields[i].name] = {field->expire_at_ms(), field->ttl()->set_at};
      }
    }
  }
  put_elements(state, kTypeHash, fields, now_ms, keeps_order(kTypeHash, *state, limits));
  for (const auto& [name, ttl] : kept) {
    state->siblings.push_back(new_ttl_record(name, ttl));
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
      FieldTtl retired = *fields.find(name)->ttl();
      retired.expire_at_ms = kRetiredFieldMs;
      state->siblings.push_back(new_ttl_record(name, retired));
    }
  }
  return due.size();
}

/// Each field of a hash is an element with a name and a value.
class HashType final : public CollectionType {
 public:
  HashType()
      : CollectionType({.tag = kTypeHash,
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
    return !is_ttl_record(a) && !is_ttl_record(b) && CollectionType::is_same_element(a, b);
  }
};

}  // namespace

const DataType& hash_type() {
  static const HashType type;
  return type;
}

std::vector<int64_t> Hash::expiry_times(Names names) {
  const KeyPart part =
      key_.read(type_, [&](CollectionSubset& some) { return some.add_names(names); });
  return field_times_of(names, part.state(), key_.now_ms());
}

Value Hash::contents_with_expiries() {
  const KeyPart part =
      key_.read(type_, [](CollectionSubset& some) { return some.add_all_alive(); });
  const ResolvedFields ttls(part.state());
  ItemWriter items;
  std::vector<int64_t> times;
  for (const Element& field : hash_type().ordered_elements(part.state(), key_.now_ms())) {
    items.add(field.name);
    items.add(field.value);
    times.push_back(as_field_time(ttls.expire_at_ms(field.name)));
  }
  if (std::ranges::any_of(times, [](int64_t time) { return time != kNoFieldTtl; })) {
    items.add(encode_field_numbers(times));
  }
  return items.take();
}

bool Hash::update(
    std::string_view name,
    FunctionRef<std::optional<std::string>(std::optional<std::string_view>)> compute) {
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const auto found = Elements(*state, type_, key_.now_ms()).find(name);
    const auto value = compute(found ? std::optional(found->value) : std::nullopt);
    if (!value) {
      return false;
    }
    const Element field{name, *value};
    if (!has_room_for(key_, type_, {&field, 1}, *state, limits)) {
      return false;
    }
    put_fields_keeping_ttls({&field, 1}, state, key_.now_ms(), limits);
    return true;
  };
  return key_.write({type_,
                     [&](CollectionSubset& some) {
                       return some.add_names({&name, 1});
                     },
                     apply});
}

bool Hash::put_if_absent(const Element& field) {
  const auto apply = [&](State* state, const MutationLimits& limits) {
    return !Elements(*state, type_, key_.now_ms()).find(field.name) &&
           has_room_for(key_, type_, {&field, 1}, *state, limits) &&
           put_elements(state, type_, {&field, 1}, key_.now_ms()) > 0;
  };
  return key_.write({type_,
                     [&](CollectionSubset& some) {
                       return some.add_names_of({&field, 1});
                     },
                     apply});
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
  const auto apply = [&](State* state, const MutationLimits&) {
    *results = field_times_of(names, *state, key_.now_ms());
    FieldTimes changed;
    for (size_t i = 0; i < names.size(); ++i) {
      int64_t& result = (*results)[i];
      result =
          result_of_expire(time, conditions, changed.contains(names[i]) ? wanted : result, wanted);
      if (result >= field_result::kChanged) {
        changed[names[i]] = wanted;
      }
    }
    store_field_times(changed, state);
    return !changed.empty();
  };
  return key_.write({type_, [&](CollectionSubset& some) { return some.add_names(names); }, apply})
             ? field_change_for(wanted)
             : 0;
}

int64_t Hash::set_expiring(std::span<const Element> fields, int64_t time, uint64_t conditions) {
  const uint64_t now_ms = key_.now_ms();
  int64_t changes = field_change::kValueSet;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const bool has_key = limits.omitted.any_alive() || is_collection(*state, now_ms);
    if (!has_room_for(key_, type_, fields, *state, limits) ||
        !meets_set_conditions(conditions, fields, *state, now_ms, has_key)) {
      return false;
    }
    if (time == kKeepFieldTtl) {
      put_fields_keeping_ttls(fields, state, now_ms, limits);
      return true;
    }
    put_elements(state, type_, fields, now_ms, keeps_order(type_, *state, limits));
    if (time == kNoFieldTtl) {
      return true;
    }
    const int64_t wanted = resulting_field_time(time, now_ms);
    FieldTimes times;
    for (const Element& field : fields) {
      times[field.name] = wanted;
    }
    store_field_times(times, state);
    changes |= field_change_for(wanted);
    if (!has_key && wanted == field_result::kMissing) {
      key_.add_effects(effect::kCreated | effect::kRemoved);  // Redis emits both events.
    }
    return true;
  };
  return key_.write(
             {type_, [&](CollectionSubset& some) { return some.add_names_of(fields); }, apply})
             ? changes
             : 0;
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

void apply_field_expiries(std::span<const std::string_view> items, State* state, uint64_t now_ms) {
  const std::vector<int64_t> given = field_expiries_in(items);
  FieldTimes times;
  for (size_t i = 0; i < given.size(); ++i) {
    if (given[i] != kNoFieldTtl) {
      times[items[2 * i]] = resulting_field_time(given[i], now_ms);
    }
  }
  if (!times.empty()) {
    store_field_times(times, state);
  }
}

void select_expired_fields(const Operation& operation, CollectionSubset& subset) {
  const Collection& all = subset.source();
  const FieldExpiryIndex& index = all.field_expiries();
  const size_t first = operation.has_flag(op_flag::kOnlyRetire) ? index.leftovers() : 0;
  const size_t end = index.first_unexpired(all.secondary(), operation.expire_at_ms);
  subset.add_expiring_fields(first, std::min(end - first, kExpiredFieldsPerRequest));
}

Mutation remove_expired_fields(const Operation& operation, State state,
                               const OmittedElements& omitted, uint64_t now_ms) {
  const size_t versions_before = unretired_versions(state, now_ms);
  const size_t fields = dispose_of_expired(std::min(operation.expire_at_ms, now_ms),
                                           operation.has_flag(op_flag::kOnlyRetire), &state);
  Mutation mutation;
  if (fields == 0) {
    return mutation;
  }
  const size_t versions = unretired_versions(state, now_ms);
  mutation.outcome.applied = true;
  mutation.outcome.integer = fields >= kExpiredFieldsPerRequest ? field_removal::kMayHaveMore : 0;
  if (versions < versions_before) {
    mutation.outcome.integer |=
        field_removal::kExpired | (versions + omitted.count == 0 ? field_removal::kEmptied : 0);
  }
  if (omitted.siblings == 0 && key_size(state).elements == 0) {
    set_collection_expiry(&state, 0, now_ms);
  }
  mutation.effect = Mutation::Effect::kElements;
  mutation.elements.left = std::move(state.siblings);
  return mutation;
}

}  // namespace kindred::types
