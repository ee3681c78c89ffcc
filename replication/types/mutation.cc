#include "replication/types/mutation.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

#include "replication/types/bitfield.h"
#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/transaction.h"

namespace kindred {

namespace {

Mutation refuse(OutcomeCode code) {
  Mutation result;
  result.outcome.code = code;
  return result;
}

Mutation write_value(Value value, uint64_t expire_at_ms) {
  Mutation result;
  result.effect = Mutation::Effect::kRegister;
  result.value = std::move(value);
  result.expire_at_ms = expire_at_ms;
  result.outcome.applied = true;
  return result;
}

void tell_old(Mutation& mutation, const Sibling* old) {
  mutation.outcome.has_value = old != nullptr;
  if (old != nullptr) {
    mutation.outcome.value = old->value;
    mutation.outcome.value.own();
  }
}

Mutation mutate_set(const Operation& operation, const Sibling* old, uint64_t now_ms) {
  if (operation.has_flag(op_flag::kReturnOld) && old != nullptr && old->type != kTypeString) {
    return refuse(OutcomeCode::kWrongType);
  }
  const bool refused = (operation.has_flag(op_flag::kIfAbsent) && old != nullptr) ||
                       (operation.has_flag(op_flag::kIfPresent) && old == nullptr);
  Mutation result;
  if (!refused) {
    const bool keep = operation.has_flag(op_flag::kKeepExpiry) && old != nullptr;
    result = write_value(operation.value, keep ? old->expire_at_ms : operation.expire_at_ms);
    if (operation.expire_at_ms != 0 && operation.expire_at_ms <= now_ms && !keep) {
      result.effect = old != nullptr ? Mutation::Effect::kDelete : Mutation::Effect::kNothing;
    }
  }
  if (operation.has_flag(op_flag::kReturnOld)) {
    tell_old(result, old);
  }
  return result;
}

Mutation mutate_delete(const Operation& operation, const Sibling* old) {
  Mutation result;
  const bool wants_old = operation.modification == Modification::kGetDelete;
  if (wants_old && old != nullptr && old->type != kTypeString) {
    return refuse(OutcomeCode::kWrongType);
  }
  if (old != nullptr) {
    result.effect = Mutation::Effect::kDelete;
    result.outcome.applied = true;
    result.outcome.integer = 1;
  }
  if (wants_old) {
    tell_old(result, old);
  }
  return result;
}

Mutation mutate_append(const Operation& operation, const Sibling* old,
                       const MutationLimits& limits) {
  const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
  if (before.size() + operation.value.size() > limits.value_bytes_max) {
    return refuse(OutcomeCode::kTooLong);
  }
  std::string joined;
  joined.reserve(before.size() + operation.value.size());
  joined.append(before).append(operation.value.bytes());
  Mutation result = write_value(Value::copied(joined), old != nullptr ? old->expire_at_ms : 0);
  result.outcome.integer = static_cast<int64_t>(joined.size());
  return result;
}

Mutation mutate_set_range(const Operation& operation, const Sibling* old,
                          const MutationLimits& limits) {
  const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
  const std::string_view patch = operation.value.bytes();
  if (operation.integer < 0) {
    return refuse(OutcomeCode::kBadOffset);
  }
  if (patch.empty()) {
    Mutation result;
    result.outcome.integer = static_cast<int64_t>(before.size());
    return result;
  }
  const auto offset = static_cast<uint64_t>(operation.integer);
  if (offset > limits.value_bytes_max || offset + patch.size() > limits.value_bytes_max) {
    return refuse(OutcomeCode::kTooLong);
  }
  std::string patched(before);
  patched.resize(std::max<size_t>(before.size(), offset + patch.size()), '\0');
  std::memcpy(patched.data() + offset, patch.data(), patch.size());
  Mutation result = write_value(Value::copied(patched), old != nullptr ? old->expire_at_ms : 0);
  result.outcome.integer = static_cast<int64_t>(patched.size());
  return result;
}

/// SETBIT, BITFIELD: the string grows to hold all that may be written, also where an overflow then
/// refuses it (Redis: BITFIELD).
Mutation mutate_bitfield(const Operation& operation, const Sibling* old,
                         const MutationLimits& limits) {
  std::vector<BitfieldOp> ops;
  if (!decode_bitfield(operation.value.bytes(), &ops)) {
    return refuse(OutcomeCode::kStorageFailed);
  }
  std::string bytes(old != nullptr ? old->value.bytes() : std::string_view());
  const uint64_t size = std::max<uint64_t>(bytes.size(), bytes_written(ops));
  if (size > limits.value_bytes_max) {
    return refuse(OutcomeCode::kTooLong);
  }
  bytes.resize(size, '\0');
  const std::vector<BitfieldResult> results = run_bitfield(ops, &bytes);
  Mutation result = write_value(Value::copied(bytes), old != nullptr ? old->expire_at_ms : 0);
  if (operation.has_flag(op_flag::kWantEffects) && old != nullptr && old->value.bytes() == bytes) {
    result.outcome.effects = effect::kUnchanged;
  }
  result.outcome.value = Value::copied(encode_results(results));
  result.outcome.has_value = true;
  return result;
}

Mutation mutate_increment(const Operation& operation, const Sibling* old) {
  int64_t number = 0;
  if (old != nullptr && !parse_integer(old->value.bytes(), &number)) {
    return refuse(OutcomeCode::kNotAnInteger);
  }
  int64_t sum = 0;
  if (__builtin_add_overflow(number, operation.integer, &sum)) {
    return refuse(OutcomeCode::kOverflow);
  }
  Mutation result =
      write_value(Value::copied(std::to_string(sum)), old != nullptr ? old->expire_at_ms : 0);
  result.outcome.integer = sum;
  return result;
}

Mutation mutate_increment_float(const Operation& operation, const Sibling* old) {
  long double number = 0;
  long double by = 0;
  if ((old != nullptr && !parse_long_double(old->value.bytes(), &number)) ||
      !parse_long_double(operation.value.bytes(), &by)) {
    return refuse(OutcomeCode::kNotAFloat);
  }
  const long double sum = number + by;
  if (!is_finite(sum)) {
    return refuse(OutcomeCode::kNanOrInfinity);
  }
  Mutation result =
      write_value(Value::copied(format_long_double(sum)), old != nullptr ? old->expire_at_ms : 0);
  result.outcome.value = result.value;
  result.outcome.has_value = true;
  return result;
}

/// The conditions of EXPIRE NX, XX, GT, LT; no expiry counts as infinite (Redis: EXPIRE).
bool expiry_allowed(const Operation& operation, uint64_t current) {
  const uint64_t wanted = operation.expire_at_ms;
  if (operation.has_flag(op_flag::kExpireIfNone) && current != 0) {
    return false;
  }
  if (operation.has_flag(op_flag::kExpireIfAny) && current == 0) {
    return false;
  }
  if (operation.has_flag(op_flag::kExpireIfLater) && (current == 0 || wanted <= current)) {
    return false;
  }
  return !operation.has_flag(op_flag::kExpireIfEarlier) || current == 0 || wanted < current;
}

Mutation mutate_expiry(const Operation& operation, const Sibling* old, uint64_t now_ms) {
  Mutation result;
  if (operation.has_flag(op_flag::kReturnOld)) {
    if (old != nullptr && old->type != kTypeString) {
      return refuse(OutcomeCode::kWrongType);
    }
    tell_old(result, old);
  }
  if (old == nullptr) {
    return result;
  }
  const bool persist = operation.modification == Modification::kPersist;
  if (persist ? old->expire_at_ms == 0 : !expiry_allowed(operation, old->expire_at_ms)) {
    return result;
  }
  const bool past = !persist && operation.expire_at_ms <= now_ms;
  result.effect = past ? Mutation::Effect::kDelete : Mutation::Effect::kKeepSiblings;
  result.expire_at_ms = persist ? 0 : operation.expire_at_ms;
  result.outcome.applied = true;
  result.outcome.integer = 1;
  return result;
}

}  // namespace

namespace {

[[gnu::noinline]] const Sibling* last_alive(const State& state, uint64_t now_ms) {
  const Lifetimes lifetimes(state);
  for (size_t i = state.siblings.size(); i > 0; --i) {
    if (lifetimes.is_alive(state.siblings[i - 1], now_ms)) {
      return &state.siblings[i - 1];
    }
  }
  return nullptr;
}

}  // namespace

const Sibling* winner(const State& state, uint64_t now_ms) {
  if (state.siblings.empty()) {
    return nullptr;
  }
  const Sibling& last = state.siblings.back();
  return last.type == kTypeString && !last.expired(now_ms) ? &last : last_alive(state, now_ms);
}

Mutation mutate(const Operation& operation, const State& state, const Sibling* old, uint64_t now_ms,
                const MutationLimits& limits) {
  switch (operation.modification) {
    case Modification::kSet:
      return mutate_set(operation, old, now_ms);
    case Modification::kDelete:
    case Modification::kGetDelete:
      return mutate_delete(operation, old);
    case Modification::kExpire:
    case Modification::kPersist:
      return mutate_expiry(operation, old, now_ms);
    case Modification::kTransaction:
      return mutate_transaction(operation, state, old, now_ms, limits);
    default:
      break;
  }
  if (old != nullptr && old->type != kTypeString) {
    return refuse(OutcomeCode::kWrongType);
  }
  switch (operation.modification) {
    case Modification::kAppend:
      return mutate_append(operation, old, limits);
    case Modification::kSetRange:
      return mutate_set_range(operation, old, limits);
    case Modification::kBitfield:
      return mutate_bitfield(operation, old, limits);
    case Modification::kIncrement:
      return mutate_increment(operation, old);
    case Modification::kIncrementByFloat:
      return mutate_increment_float(operation, old);
    default:
      return refuse(OutcomeCode::kStorageFailed);
  }
}

bool apply_mutation(const Dot& dot, const Keyspace* keyspace, Mutation& mutation, uint64_t now_ms,
                    State* state) {
  if (mutation.effect == Mutation::Effect::kState) {
    *state = std::move(*mutation.state);
    state->context.raise(dot.actor, dot.stamp);
    return true;
  }
  state->round = 0;
  if (mutation.effect == Mutation::Effect::kElements) {
    apply_elements(*state, dot, std::move(mutation.elements));
    return true;
  }
  if (mutation.effect == Mutation::Effect::kKeepSiblings) {
    const Stamp living = living_strings(*state, now_ms);
    const Stamp top = state->highest_stamp();
    if (living == 0 || top >= dot.stamp || dot.stamp - top < living) {
      return false;
    }
    apply_expiry(*state, dot.actor, dot.stamp - living + 1, mutation.expire_at_ms, now_ms);
    return true;
  }
  NewVersion version;
  version.dot = dot;
  version.value = mutation.value;
  version.expire_at_ms = mutation.expire_at_ms;
  const NewVersion* written = mutation.effect == Mutation::Effect::kRegister ? &version : nullptr;
  if (keyspace == nullptr || keyspace->has_registers) {
    apply_register(*state, dot, written);
  } else {
    apply_put(*state, context_of_read(*state), dot, written);
  }
  return true;
}

}  // namespace kindred
