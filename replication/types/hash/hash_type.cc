#include <string>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/floats.h"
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

Outcome increment_field(const ElementRequest& request, State* state, uint64_t now_ms) {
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
  put_elements(state, request.type, {&changed, 1}, now_ms);
  outcome.applied = true;
  return outcome;
}

Outcome increment_field_by_float(const ElementRequest& request, State* state, uint64_t now_ms) {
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
  put_elements(state, request.type, {&changed, 1}, now_ms);
  Outcome outcome = value_outcome(Value::copied(sum));
  outcome.applied = true;
  return outcome;
}

bool is_increment(What what) {
  return what == What::kIncrement || what == What::kIncrementByFloat;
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
                        .has_fields = true}) {}

  bool accepts(What what) const override {
    return is_increment(what) || CollectionType::accepts(what);
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    if (!is_increment(request.what)) {
      return CollectionType::write(request, state, now_ms, limits);
    }
    const bool by_float = request.what == What::kIncrementByFloat;
    if (request.arguments.size() < (by_float ? 2 : 1)) {
      return malformed_request();
    }
    if (const OutcomeCode code = check_size(request, *state, now_ms, limits);
        code != OutcomeCode::kOk) {
      return failure(code);
    }
    return by_float ? increment_field_by_float(request, state, now_ms)
                    : increment_field(request, state, now_ms);
  }

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    constexpr size_t kPackedFieldsMax = 512;
    return fits_listpack(elements(state, now_ms), kPackedFieldsMax) ? "listpack" : "hashtable";
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    return is_increment(request.what) ? subset->add_first_name(request)
                                      : CollectionType::select(request, subset);
  }
};

}  // namespace

const DataType& hash_type() {
  static const HashType type;
  return type;
}

}  // namespace kindred::types
