#pragma once

#include <bit>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kindred::sim {

/// Checks one mergeable counter against the rule in docs/guarantees.md. Each increment adds its own
/// power of four, so a value shows which increments it includes, and how often. The checker shares
/// no code with the product. Its methods describe a violation, or return an empty string.
class SumChecker {
 public:
  /// Returns the amount of a new increment, or nullopt if a double could not hold another.
  std::optional<uint64_t> begin_increment();
  uint64_t increments() const { return static_cast<uint64_t>(std::popcount(begun_)); }
  /// `expire_at_ms` is the expiry time that the increment's site held, or 0 for none.
  void acknowledge(uint64_t amount, uint64_t expire_at_ms);
  void may_apply(uint64_t amount) { possible_ |= amount; }
  /// Records a SET or deletion with the value that it saw, or nullopt if its outcome is unknown.
  void reset(std::optional<uint64_t> seen);
  /// Records that an EXPIRE was sent. Until end_renewal(), it may have seen any increment.
  size_t begin_renewal(uint64_t expire_at_ms);
  void end_renewal(size_t renewal, uint64_t seen) { renewals_[renewal].seen = seen; }

  /// Checks a value that a client saw when no clock was below `now_ms`.
  [[nodiscard]] std::string check_seen(uint64_t value, uint64_t now_ms) const;
  /// Checks the value after all replicas have converged, when the clocks are in the given range.
  [[nodiscard]] std::string check_final(uint64_t value, uint64_t first_ms, uint64_t last_ms) const;

 private:
  struct Renewal {
    uint64_t expire_at_ms = 0;
    std::optional<uint64_t> seen;
  };

  /// Returns the increments whose own TTL has passed.
  uint64_t expired_by(uint64_t now_ms) const;
  uint64_t must_have_expired(uint64_t now_ms) const;
  uint64_t may_have_expired(uint64_t now_ms) const;

  // Each of these is a sum of amounts.
  uint64_t begun_ = 0;
  uint64_t possible_ = 0;
  uint64_t acknowledged_ = 0;
  uint64_t removed_ = 0;
  bool has_unknown_reset_ = false;
  std::vector<std::pair<uint64_t, uint64_t>> expiries_;  // Pairs of an amount and a time.
  std::vector<Renewal> renewals_;
};

}  // namespace kindred::sim
