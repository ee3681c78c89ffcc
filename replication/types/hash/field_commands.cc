#include "replication/types/hash/field_commands.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "replication/causal/field_ttl.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/hash/field_requests.h"
#include "replication/types/outcomes.h"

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
bool meets_ttl_condition(const ElementRequest& request, int64_t current) {
  const uint64_t met = current == kNoFieldTtl
                           ? field_flag::kIfNoTtl | field_flag::kIfEarlier
                           : field_flag::kIfTtl |
                                 (request.integer > current ? field_flag::kIfLater : 0) |
                                 (request.integer < current ? field_flag::kIfEarlier : 0);
  return (request.cursor & ~met) == 0;
}

int64_t result_of_expire(const ElementRequest& request, int64_t current, int64_t wanted) {
  if (current == field_result::kMissing || (current == kNoFieldTtl && wanted == kNoFieldTtl)) {
    return current;
  }
  if (request.integer == kKeepFieldTtl || !meets_ttl_condition(request, current)) {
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

}  // namespace

Outcome read_field_expiries(const ElementRequest& request, const State& state, uint64_t now_ms) {
  return value_outcome(encode_field_numbers(field_times_of(request.arguments, state, now_ms)));
}

Outcome encode_whole_hash(std::span<const Element> fields, const State& state) {
  const ResolvedFields ttls(state);
  ItemWriter items;
  std::vector<int64_t> times;
  for (const Element& field : fields) {
    items.add(field.name);
    items.add(field.value);
    times.push_back(as_field_time(ttls.expire_at_ms(field.name)));
  }
  if (std::ranges::any_of(times, [](int64_t time) { return time != kNoFieldTtl; })) {
    items.add(encode_field_numbers(times));
  }
  return value_outcome(items.take());
}

Outcome expire_fields(const ElementRequest& request, State* state, uint64_t now_ms) {
  const int64_t wanted = resulting_field_time(request.integer, now_ms);
  std::vector<int64_t> results = field_times_of(request.arguments, *state, now_ms);
  FieldTimes changed;
  for (size_t i = 0; i < results.size(); ++i) {
    const std::string_view name = request.arguments[i];
    results[i] = result_of_expire(request, changed.contains(name) ? wanted : results[i], wanted);
    if (results[i] >= field_result::kChanged) {
      changed[name] = wanted;
    }
  }
  store_field_times(changed, state);
  Outcome outcome = value_outcome(encode_field_numbers(results));
  outcome.applied = !changed.empty();
  outcome.integer = outcome.applied ? field_change_for(wanted) : 0;
  return outcome;
}

Outcome set_fields(const ElementRequest& request, State* state, uint64_t now_ms,
                   const MutationLimits& limits) {
  const std::vector<Element> fields = elements_in(request);
  const bool has_key = limits.omitted.any_alive() || is_collection(*state, now_ms);
  if (fields.empty() || !meets_set_conditions(request.cursor, fields, *state, now_ms, has_key)) {
    return {};
  }
  if (request.integer == kKeepFieldTtl) {
    put_fields_keeping_ttls(fields, state, now_ms, limits);
    return write_outcome(field_change::kValueSet);
  }
  put_elements(state, kTypeHash, fields, now_ms, keeps_order(kTypeHash, *state, limits));
  if (request.integer == kNoFieldTtl) {
    return write_outcome(field_change::kValueSet);
  }
  const int64_t time = resulting_field_time(request.integer, now_ms);
  FieldTimes times;
  for (const Element& field : fields) {
    times[field.name] = time;
  }
  store_field_times(times, state);
  Outcome outcome =
      write_outcome(static_cast<size_t>(field_change::kValueSet | field_change_for(time)));
  if (!has_key && time == field_result::kMissing) {
    outcome.effects = effect::kCreated | effect::kRemoved;  // Redis emits both events.
  }
  return outcome;
}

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

bool has_valid_field_expiries(std::span<const std::string_view> items) {
  const auto is_valid = [](int64_t time) {
    return time >= kNoFieldTtl && time <= static_cast<int64_t>(kFieldExpiryMsMax);
  };
  return items.size() % 2 == 0 || (items.back().size() == items.size() / 2 * sizeof(int64_t) &&
                                   std::ranges::all_of(field_expiries_in(items), is_valid));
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

bool removes_expired_fields(const Operation& operation) {
  const auto write = element_write_of(operation);
  return write && write->what == ElementRequest::What::kRemoveExpiredFields;
}

Mutation remove_expired_fields(const Operation& operation, State state,
                               const OmittedElements& omitted, uint64_t now_ms) {
  const ElementWriteHead request = *element_write_of(operation);
  const size_t versions_before = unretired_versions(state, now_ms);
  const size_t fields = dispose_of_expired(std::min(static_cast<uint64_t>(request.integer), now_ms),
                                           (request.cursor & field_flag::kOnlyRetire) != 0, &state);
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
