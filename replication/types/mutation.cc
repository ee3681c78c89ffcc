#include "replication/types/mutation.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/string/bitfield.h"
#include "replication/types/string/string_change.h"

namespace kindred::types {

namespace {

Mutation refuse(OutcomeCode code) {
  Mutation result;
  result.outcome.code = code;
  return result;
}

Mutation write_string_value(Value value, uint64_t expire_at_ms) {
  Mutation result;
  result.effect = Mutation::Effect::kRegister;
  result.value = std::move(value);
  result.expire_at_ms = expire_at_ms;
  result.outcome.applied = true;
  return result;
}

/// Returns a mutation that sets the key to `bytes` and keeps the TTL of its previous value `old`.
Mutation write_bytes(std::string&& bytes, const Sibling* old) {
  return write_string_value(Value::taken(std::move(bytes)), old != nullptr ? old->expire_at_ms : 0);
}

void return_old_value(Mutation& mutation, const Sibling* old) {
  mutation.outcome.has_value = old != nullptr;
  if (old != nullptr) {
    mutation.outcome.value = old->value;
    mutation.outcome.value.own();
  }
}

bool expiry_allowed(const string_change::Expire& expire, uint64_t current) {
  if (expire.terms.if_none && current != 0) {
    return false;
  }
  if (expire.terms.if_any && current == 0) {
    return false;
  }
  if (expire.terms.if_later && (current == 0 || expire.at_ms <= current)) {
    return false;
  }
  return !expire.terms.if_earlier || current == 0 || expire.at_ms < current;
}

/// Builds the result of DEL, EXPIRE or PERSIST. The caller has already checked conditions such as
/// NX, and passes the resulting effect as `change`.
Mutation delete_or_expire(Mutation::Effect change, uint64_t at_ms, bool returns_old,
                          const Sibling* old) {
  Mutation result;
  if (returns_old) {
    return_old_value(result, old);
  }
  if (change != Mutation::Effect::kNothing) {
    result.effect = change;
    result.expire_at_ms = at_ms;
    result.outcome.applied = true;
    result.outcome.integer = 1;
  }
  return result;
}

/// Executes each kind of string change for mutate(), which has already checked the key's type.
struct MutationVisitor {
  using Effect = Mutation::Effect;

  const Operation& operation;
  const Sibling* old;
  uint64_t now_ms;
  const MutationLimits& limits;

  Mutation operator()(string_change::ConditionalSet set) const {
    const bool refused = old != nullptr ? set.terms.if_absent : set.terms.if_present;
    Mutation result;
    if (!refused) {
      const bool keep = set.terms.keeps_expiry && old != nullptr;
      result =
          write_string_value(std::move(set.value), keep ? old->expire_at_ms : set.expire_at_ms);
      if (set.expire_at_ms != 0 && set.expire_at_ms <= now_ms && !keep) {
        result.effect = old != nullptr ? Mutation::Effect::kDelete : Mutation::Effect::kNothing;
      }
    }
    if (set.terms.returns_old) {
      return_old_value(result, old);
    }
    return result;
  }

  Mutation operator()(string_change::Delete removal) const {
    return delete_or_expire(old != nullptr ? Effect::kDelete : Effect::kNothing, 0,
                            removal.returns_old, old);
  }

  Mutation operator()(string_change::Append append) const {
    const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
    if (before.size() + append.tail.size() > limits.value_bytes_max) {
      return refuse(OutcomeCode::kTooLong);
    }
    std::string joined;
    joined.reserve(before.size() + append.tail.size());
    joined.append(before).append(append.tail);
    Mutation result = write_bytes(std::move(joined), old);
    result.outcome.integer = static_cast<int64_t>(result.value.size());
    return result;
  }

  Mutation operator()(string_change::SetRange range) const {
    const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
    const std::string_view patch = range.patch;
    if (range.offset < 0) {
      return refuse(OutcomeCode::kBadOffset);
    }
    if (patch.empty()) {
      Mutation result;
      result.outcome.integer = static_cast<int64_t>(before.size());
      return result;
    }
    const auto offset = static_cast<uint64_t>(range.offset);
    if (offset > limits.value_bytes_max || offset + patch.size() > limits.value_bytes_max) {
      return refuse(OutcomeCode::kTooLong);
    }
    std::string patched(before);
    patched.resize(std::max<size_t>(before.size(), offset + patch.size()), '\0');
    std::memcpy(patched.data() + offset, patch.data(), patch.size());
    Mutation result = write_bytes(std::move(patched), old);
    result.outcome.integer = static_cast<int64_t>(result.value.size());
    return result;
  }

  /// Executes SETBIT or BITFIELD. As in Redis, the string grows to fit every write, even one that
  /// then fails with an overflow.
  Mutation operator()(string_change::EditBits edit) const {
    std::vector<BitfieldOp> ops;
    if (!decode_bitfield(edit.program, &ops)) {
      return refuse(OutcomeCode::kStorageFailed);
    }
    std::string bytes(old != nullptr ? old->value.bytes() : std::string_view());
    const uint64_t size = std::max<uint64_t>(bytes.size(), bytes_written(ops));
    if (size > limits.value_bytes_max) {
      return refuse(OutcomeCode::kTooLong);
    }
    bytes.resize(size, '\0');
    const std::vector<BitfieldResult> results = run_bitfield(ops, &bytes);
    Mutation result = write_bytes(std::move(bytes), old);
    if (operation.has_flag(op_flag::kWantEffects) && old != nullptr && old->value == result.value) {
      result.outcome.effects = effect::kUnchanged;
    }
    result.outcome.value = Value::copied(encode_results(results));
    result.outcome.has_value = true;
    return result;
  }

  Mutation operator()(string_change::Increment increment) const {
    int64_t number = 0;
    if (old != nullptr && !parse_integer(old->value.bytes(), &number)) {
      return refuse(OutcomeCode::kNotAnInteger);
    }
    int64_t sum = 0;
    if (__builtin_add_overflow(number, increment.by, &sum)) {
      return refuse(OutcomeCode::kOverflow);
    }
    Mutation result = write_bytes(std::to_string(sum), old);
    result.outcome.integer = sum;
    return result;
  }

  Mutation operator()(string_change::IncrementByFloat increment) const {
    long double number = 0;
    long double by = 0;
    if ((old != nullptr && !parse_long_double(old->value.bytes(), &number)) ||
        !parse_long_double(increment.by, &by)) {
      return refuse(OutcomeCode::kNotAFloat);
    }
    const long double sum = number + by;
    if (!is_finite(sum)) {
      return refuse(OutcomeCode::kNanOrInfinity);
    }
    Mutation result = write_bytes(format_long_double(sum), old);
    result.outcome.value = result.value;
    result.outcome.has_value = true;
    return result;
  }

  Mutation operator()(string_change::Expire expire) const {
    const bool is_allowed = old != nullptr && expiry_allowed(expire, old->expire_at_ms);
    const Effect change = expire.at_ms <= now_ms ? Effect::kDelete : Effect::kKeepSiblings;
    return delete_or_expire(is_allowed ? change : Effect::kNothing, expire.at_ms,
                            expire.returns_old, old);
  }
  Mutation operator()(string_change::Persist persist) const {
    const bool expires = old != nullptr && old->expire_at_ms != 0;
    return delete_or_expire(expires ? Effect::kKeepSiblings : Effect::kNothing, 0,
                            persist.returns_old, old);
  }
  Mutation operator()(std::monostate) const { return refuse(OutcomeCode::kStorageFailed); }
};

const Sibling* last_alive(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  for (size_t i = state.siblings.size(); i > 0; --i) {
    if (expiry.is_alive(state.siblings[i - 1], now_ms)) {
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

uint64_t kept_expiry_ms(const State& state, const Keyspace* keyspace, uint64_t now_ms) {
  // A sibling may lack the TTL only because its side of a network partition did not know it.
  const ExpiryTimes expiry(state);
  for (auto one = state.siblings.rbegin(); one != state.siblings.rend(); ++one) {
    if (expiry.is_alive(*one, now_ms) && expiry.key_expiry_ms(*one) != 0) {
      return expiry.key_expiry_ms(*one);
    }
  }
  return !state.has_live_sibling(now_ms) && keyspace != nullptr && keyspace->ttl_ms != 0
             ? now_ms + keyspace->ttl_ms
             : 0;
}

bool needs_old_value(const Operation& operation) {
  const Modification kind = operation.modification;
  return kind == Modification::kSet || kind == Modification::kExpire ||
                 kind == Modification::kPersist
             ? operation.has_flag(op_flag::kReturnOld)
             : kind != Modification::kDelete;
}

Mutation mutate(const Operation& operation, const Sibling* old, uint64_t now_ms,
                const MutationLimits& limits) {
  if (old != nullptr && old->type != kTypeString && needs_old_value(operation)) {
    return refuse(OutcomeCode::kWrongType);
  }
  return visit_change(operation, MutationVisitor{operation, old, now_ms, limits});
}

bool apply_mutation(const Dot& dot, const Keyspace* keyspace, Mutation& mutation, uint64_t now_ms,
                    State* state) {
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
  const NewVersion version{dot, mutation.expire_at_ms, mutation.value};
  const NewVersion* written = mutation.effect == Mutation::Effect::kRegister ? &version : nullptr;
  if (keyspace == nullptr || keyspace->has_registers) {
    apply_register(*state, dot, written);
  } else {
    apply_put(*state, context_of_read(*state), dot, written);
  }
  return true;
}

}  // namespace kindred::types
