#include "tests/sim/checkers/sum_checker.h"

#include <bit>

namespace kindred::sim {

namespace {

std::string violation(uint64_t amounts, const std::string& what) {
  return amounts == 0 ? "" : "increment " + std::to_string(std::countr_zero(amounts) / 2) + what;
}

}  // namespace

std::optional<uint64_t> SumChecker::begin_increment() {
  constexpr int kIncrementsMax = 26;
  const int number = std::popcount(begun_);
  if (number == kIncrementsMax) {
    return std::nullopt;
  }
  const uint64_t amount = uint64_t{1} << (2 * number);
  begun_ |= amount;
  return amount;
}

void SumChecker::acknowledge(uint64_t amount, uint64_t expire_at_ms) {
  acknowledged_ |= amount;
  if (expire_at_ms != 0) {
    expiries_.emplace_back(amount, expire_at_ms);
  }
}

void SumChecker::reset(std::optional<uint64_t> seen) {
  removed_ |= seen.value_or(0);
  has_unknown_reset_ |= !seen;
}

uint64_t SumChecker::expired_by(uint64_t now_ms) const {
  uint64_t amounts = 0;
  for (const auto& [amount, at_ms] : expiries_) {
    amounts |= at_ms <= now_ms ? amount : 0;
  }
  return amounts;
}

size_t SumChecker::begin_renewal(uint64_t expire_at_ms) {
  renewals_.push_back({expire_at_ms, std::nullopt});
  return renewals_.size() - 1;
}

uint64_t SumChecker::must_have_expired(uint64_t now_ms) const {
  uint64_t amounts = expired_by(now_ms);
  for (const Renewal& renewal : renewals_) {
    amounts &= ~(renewal.expire_at_ms > now_ms ? renewal.seen.value_or(begun_) : 0);
  }
  return amounts;
}

uint64_t SumChecker::may_have_expired(uint64_t now_ms) const {
  uint64_t renewed = 0;
  uint64_t shortened = 0;
  for (const Renewal& renewal : renewals_) {
    renewed |= renewal.seen.value_or(0);
    shortened |= renewal.expire_at_ms <= now_ms ? renewal.seen.value_or(begun_) : 0;
  }
  return (expired_by(now_ms) & ~renewed) | shortened;
}

std::string SumChecker::check_seen(uint64_t value, uint64_t now_ms) const {
  return violation(value & ~begun_, " counts more than once") +
         violation(value & must_have_expired(now_ms), " has outlived its TTL");
}

std::string SumChecker::check_final(uint64_t value, uint64_t first_ms, uint64_t last_ms) const {
  const uint64_t kept =
      has_unknown_reset_ ? 0 : acknowledged_ & ~removed_ & ~may_have_expired(last_ms);
  return check_seen(value, first_ms) + violation(value & ~possible_, " was refused but counts") +
         violation(value & removed_, " counts although a reset saw it") +
         violation(kept & ~value, " is lost");
}

}  // namespace kindred::sim
