#include "replication/types/mutation.h"

#include <algorithm>

#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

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
  return state.has_live_sibling(now_ms) ? 0 : expiry_or_default(0, keyspace, now_ms);
}

Mutation ValueEdit::apply(const Sibling* old, const MutationLimits& limits) const {
  if (old != nullptr && old->type != kTypeString && bytes_needed() != 0) {
    return {.code = OutcomeCode::kWrongType};
  }
  if (old != nullptr && old_value != nullptr) {
    old_value->emplace(old->value).own();
  }
  return compute(old, limits);
}

Mutation set_or_delete(const Operation& operation, const Sibling* old, uint64_t now_ms) {
  using enum Mutation::Effect;
  if (operation.modification == Modification::kDelete) {
    return {old != nullptr ? kDelete : kNothing};
  }
  if (operation.has_flag(old != nullptr ? op_flag::kIfAbsent : op_flag::kIfPresent)) {
    return {};
  }
  if (old != nullptr && operation.has_flag(op_flag::kKeepExpiry)) {
    return {kRegister, operation.value, old->expire_at_ms};
  }
  if (operation.expire_at_ms != 0 && operation.expire_at_ms <= now_ms) {
    return {.effect = old != nullptr ? kDelete : kNothing, .applied = true};
  }
  return {kRegister, operation.value, operation.expire_at_ms};
}

Outcome put_or_remove(State& state, const ClientContext& context, const Dot& dot,
                      const NewVersion* version, size_t siblings_max) {
  // Merges can push a key over the sibling limit, so refuse only writes that increase the count.
  const size_t allowed = std::max(siblings_max, strings_in(state));
  put_whole_version(state, context, dot, version);
  if (const size_t count = strings_in(state); count > allowed) {
    return sibling_error(OutcomeCode::kTooManySiblings, siblings_max, count);
  }
  Outcome outcome;
  outcome.context = context_of_put(context, state, dot);
  return outcome;
}

Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found) {
  Outcome outcome = failure(code);
  outcome.needed = static_cast<uint8_t>(std::min<size_t>(allowed, UINT8_MAX));
  outcome.seen = static_cast<uint8_t>(std::min<size_t>(found, UINT8_MAX));
  return outcome;
}

}  // namespace kindred::types
