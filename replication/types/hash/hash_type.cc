#include <algorithm>
#include <string>

#include "replication/causal/field_ttl.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/floats.h"
#include "replication/types/hash/field_commands.h"
#include "replication/types/hash/field_requests.h"
#include "replication/types/integers.h"
#include "replication/types/outcomes.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

constexpr EventName kHashEvents[] = {{What::kPut, "hset"},
                                     {What::kPutIfAbsent, "hset"},
                                     {What::kRemove, "hdel"},
                                     {What::kIncrement, "hincrby"},
                                     {What::kIncrementByFloat, "hincrbyfloat"}};

Outcome increment_field(const ElementRequest& request, State* state, uint64_t now_ms,
                        const MutationLimits& limits) {
  const std::string_view name = request.arguments.front();
  const auto found = Elements(*state, request.type, now_ms).find(name);
  int64_t number = 0;
  if (found && !parse_integer(found->value, &number)) {
    return failure(OutcomeCode::kNotAnInteger);
  }
  Outcome outcome;
  if (__builtin_add_overflow(number, request.integer, &outcome.integer)) {
    return failure(OutcomeCode::kOverflow);
  }
  const std::string sum = std::to_string(outcome.integer);
  const Element changed{name, sum};
  put_fields_keeping_ttls({&changed, 1}, state, now_ms, limits);
  outcome.applied = true;
  return outcome;
}

Outcome increment_field_by_float(const ElementRequest& request, State* state, uint64_t now_ms,
                                 const MutationLimits& limits) {
  const std::string_view name = request.arguments.front();
  const auto found = Elements(*state, request.type, now_ms).find(name);
  long double number = 0;
  long double by = 0;
  if ((found && !parse_long_double(found->value, &number)) ||
      !parse_long_double(request.arguments[1], &by)) {
    return failure(OutcomeCode::kNotAFloat);
  }
  if (!is_finite(number + by)) {
    return failure(OutcomeCode::kNanOrInfinity);
  }
  const std::string sum = format_long_double(number + by);
  const Element changed{name, sum};
  put_fields_keeping_ttls({&changed, 1}, state, now_ms, limits);
  Outcome outcome = value_outcome(Value::copied(sum));
  outcome.applied = true;
  return outcome;
}

bool is_increment(What what) {
  return what == What::kIncrement || what == What::kIncrementByFloat;
}

/// Executes the writes that add values and that CollectionType does not implement.
Outcome write_field_values(const ElementRequest& request, State* state, uint64_t now_ms,
                           const MutationLimits& limits) {
  if (request.arguments.size() < (request.what == What::kIncrement ? 1 : 2)) {
    return malformed_request();
  }
  if (const OutcomeCode code = check_size(request, *state, now_ms, limits);
      code != OutcomeCode::kOk) {
    return failure(code);
  }
  if (request.what == What::kSetFields) {
    return set_fields(request, state, now_ms, limits);
  }
  return request.what == What::kIncrement
             ? increment_field(request, state, now_ms, limits)
             : increment_field_by_float(request, state, now_ms, limits);
}

/// Executes kGetAndExpireFields. A field that is named again after its deletion is missing.
Outcome get_and_expire_fields(const ElementRequest& request, State* state, uint64_t now_ms,
                              const MutationLimits& limits) {
  ElementRequest find = request;
  find.what = What::kFind;
  Outcome found = hash_type().read(find, *state, now_ms, limits);
  if (found.code != OutcomeCode::kOk) {
    return found;
  }
  Outcome outcome = expire_fields(request, state, now_ms);
  ItemReader values(found.value.bytes());
  ItemWriter items;
  for (const int64_t result : decode_field_numbers(outcome.value.bytes())) {
    const std::optional<std::string_view> value = values.next();
    result == field_result::kMissing ? items.add_missing() : items.add(*value);
  }
  outcome.value = items.take();
  return outcome;
}

/// Executes kPage on a paged hash with TTLs. Expired fields count towards the page's size, so that
/// the work stays bounded however many there are.
Outcome scan_expiring_fields(const ElementRequest& request, const Collection& all,
                             uint64_t now_ms) {
  std::string start;
  pages::put_sortable(&start, request.cursor);
  State page;
  int64_t wanted = std::max<int64_t>(request.integer, 1);
  uint64_t next_cursor = 0;
  std::optional<uint64_t> last_hash;
  all.primary().visit(all.primary().lower_bound(start), [&](const Sibling& element) {
    const uint64_t hash = scan_hash(field_name_of(element));
    if (std::exchange(last_hash, hash) != hash && wanted-- == 0) {
      next_cursor = hash;
      return false;
    }
    page.siblings.push_back(element);
    return true;
  });
  sort_by_dot({page.siblings.data(), page.siblings.size()});
  ItemWriter items;
  items.add(std::to_string(next_cursor));
  for (const Element& field : newest_elements(page, kTypeHash, now_ms)) {
    items.add(field.name);
    items.add(field.value);
  }
  return value_outcome(items.take());
}

void select_expired_fields(const ElementRequest& request, CollectionSubset* subset) {
  const Collection& all = subset->source();
  const FieldExpiryIndex& index = all.field_expiries();
  const size_t first = (request.cursor & field_flag::kOnlyRetire) != 0 ? index.leftovers() : 0;
  const size_t end = index.first_unexpired(all.secondary(), static_cast<uint64_t>(request.integer));
  subset->add_expiring_fields(first, std::min(end - first, kExpiredFieldsPerRequest));
}

/// Each field of a hash is an element with a name and a value.
class HashType final : public CollectionType {
 public:
  HashType()
      : CollectionType({.tag = kTypeHash,
                        .name = "hash",
                        .events = event_class::kHash,
                        .event_names = kHashEvents,
                        .has_values = true,
                        .has_fields = true,
                        .ordered_elements_max = kCompactElementsMax}) {}

  bool accepts(What what) const override {
    return is_increment(what) || what == What::kFieldExpiries ||
           (what >= What::kExpireFields && what <= What::kRemoveExpiredFields) ||
           CollectionType::accepts(what);
  }

  Outcome read(const ElementRequest& request, const State& state, uint64_t now_ms,
               const MutationLimits& limits) const override {
    if (request.what == What::kFieldExpiries) {
      return read_field_expiries(request, state, now_ms);
    }
    return request.what == What::kAll && request.cursor == field_flag::kWithExpiries
               ? encode_whole_hash(ordered_elements(state, now_ms), state)
               : CollectionType::read(request, state, now_ms, limits);
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    switch (request.what) {
      case What::kIncrement:
      case What::kIncrementByFloat:
      case What::kSetFields:
        return write_field_values(request, state, now_ms, limits);
      case What::kExpireFields:
        return expire_fields(request, state, now_ms);
      case What::kGetAndExpireFields:
        return get_and_expire_fields(request, state, now_ms, limits);
      case What::kPut:
      case What::kReplace:
        return put_with_expiries(request, state, now_ms, limits);
      default:
        return CollectionType::write(request, state, now_ms, limits);
    }
  }

  LeaderlessMode leaderless_mode(const ElementWriteHead& request) const override {
    switch (request.what) {
      case What::kExpireFields:
        return LeaderlessMode::kUses;
      case What::kGetAndExpireFields:  // Only one client may receive the result of HGETDEL.
        return request.integer == 0 ? LeaderlessMode::kRefused : LeaderlessMode::kUses;
      case What::kSetFields:
        return request.cursor != 0                ? LeaderlessMode::kRefused
               : request.integer == kKeepFieldTtl ? LeaderlessMode::kUses
                                                  : LeaderlessMode::kAdds;
      default:
        return CollectionType::leaderless_mode(request);
    }
  }

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    if (!fits_listpack(elements(state, now_ms), kCompactElementsMax)) {
      return "hashtable";
    }
    return std::ranges::any_of(state.siblings, is_ttl_record) ? "listpackex" : "listpack";
  }

  bool can_restore(std::span<const std::string_view> items) const override {
    return items.size() >= 2 && has_valid_field_expiries(items);
  }

  std::optional<Outcome> read_indexed(const ElementRequest& request, const Collection& all,
                                      uint64_t now_ms) const override {
    if (!all.has_field_ttls()) {
      return CollectionType::read_indexed(request, all, now_ms);
    }
    if (request.what == What::kPage && !may_be_one_scan_page(all)) {
      return scan_expiring_fields(request, all, now_ms);
    }
    return std::nullopt;
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    switch (request.what) {
      case What::kIncrement:
      case What::kIncrementByFloat:
        return subset->add_first_name(request);
      case What::kFieldExpiries:
      case What::kExpireFields:
      case What::kGetAndExpireFields:
        return subset->add_names(request, 0, 1);
      case What::kSetFields:
        return subset->add_names(request, 0, 2);
      case What::kAll:
        return subset->add_all_alive();
      case What::kRemoveExpiredFields:
        select_expired_fields(request, subset);
        return true;
      default:
        return CollectionType::select(request, subset);
    }
  }

  bool is_counted(const Sibling& element) const override { return !is_ttl_record(element); }

  bool is_same_element(const Sibling& a, const Sibling& b) const override {
    return !is_ttl_record(a) && !is_ttl_record(b) && CollectionType::is_same_element(a, b);
  }

 private:
  Outcome put_with_expiries(const ElementRequest& request, State* state, uint64_t now_ms,
                            const MutationLimits& limits) const {
    if (!has_valid_field_expiries(request.arguments)) {
      return malformed_request();
    }
    Outcome outcome = CollectionType::write(request, state, now_ms, limits);
    if (outcome.applied) {
      apply_field_expiries(request.arguments, state, now_ms);
    }
    return outcome;
  }
};

}  // namespace

const DataType& hash_type() {
  static const HashType type;
  return type;
}

}  // namespace kindred::types
