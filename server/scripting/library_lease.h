#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

namespace kindred::scripting {

/// Says until when this node may use its function libraries without asking other members. A change
/// that has missed a member is not acknowledged until that member's lease must have ended
/// (docs/design/transactions.md). Times are monotonic. This class is thread-safe.
class LibraryLease {
 public:
  static constexpr uint64_t kDurationUs = 1'000'000;
  /// The time after which a lease has ended even on a node whose clock runs slowly.
  static constexpr uint64_t kCertainEndUs = kDurationUs + kDurationUs / 10;

  /// Until this is called, the lease never ends, as suits a catalog that is not replicated.
  void require_renewals() { end_us_ = 0; }

  bool covers(uint64_t time_us) const { return time_us < end_us_; }
  bool has_failed_after(uint64_t time_us) const { return failed_us_ > time_us; }

  /// Returns true if a renewal is due and none is running. The caller must then start one.
  [[nodiscard]] bool begin_renewal(uint64_t now_us) {
    return !covers(now_us + kDurationUs / 2) && !is_renewing_.exchange(true);
  }
  /// Ends a renewal, which has found all changes that were acknowledged before `asked_us`.
  void renew(uint64_t asked_us) {
    end_us_ = asked_us + kDurationUs;
    is_renewing_ = false;
  }
  /// Makes new uses wait for a renewal, because the libraries are about to change.
  void revoke() { end_us_ = 0; }
  void fail(uint64_t now_us) {
    failed_us_ = now_us;
    is_renewing_ = false;
  }

  /// A change of the libraries waits until the result and its copies have been destroyed.
  [[nodiscard]] std::shared_ptr<const void> begin_use() const { return uses_; }
  bool is_in_use() const { return uses_.use_count() > 1; }

 private:
  const std::shared_ptr<const void> uses_ = std::make_shared<bool>();
  std::atomic<uint64_t> end_us_ = UINT64_MAX;
  std::atomic<uint64_t> failed_us_ = 0;
  std::atomic<bool> is_renewing_ = false;
};

}  // namespace kindred::scripting
