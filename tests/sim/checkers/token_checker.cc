#include "tests/sim/checkers/token_checker.h"

#include "replication/types/collections/elements.h"

namespace kindred::sim {

void TokenChecker::found(const State& state, uint64_t now_ms) {
  state_ = state;
  state_.own();
  now_ms_ = now_ms;
}

std::string TokenChecker::check(uint64_t clock_error_ms) const {
  const types::Elements fields(state_, kTypeHash, now_ms_);
  for (const auto& [name, token] : tokens_) {
    const auto field = fields.find(name);
    if (token.fate == Fate::kExpires && field && token.expire_at_ms <= now_ms_) {
      return "the token " + name + " outlived its TTL";
    }
    if (token.fate == Fate::kRenewed && !field &&
        token.renewed_ms + clock_error_ms < token.expire_at_ms) {
      return "the token " + name + " expired although it was renewed in time";
    }
    if (token.fate == Fate::kOverwritten && (!field || field->value != kSecondValue)) {
      return "the token " + name + " lost the value that was written after its TTL";
    }
  }
  const ExpiryTimes expiry(state_);
  if (expiry.has_retired_fields() ||
      (expiry.next_field_expiry_ms() != 0 && expiry.next_field_expiry_ms() <= now_ms_)) {
    return "an expired token was never removed";
  }
  return {};
}

}  // namespace kindred::sim
