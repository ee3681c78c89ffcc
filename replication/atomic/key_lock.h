#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/ports/transaction_steps.h"

namespace kindred {

class LockOwner;

/// An exclusive lock on one key. It must not move while it has a holder.
struct KeyLock {
  LockOwner* holder = nullptr;
  std::vector<LockOwner*> waiters;  // oldest first
};

/// The locks of one request or transaction in one partition, under the wound-wait rule
/// (docs/design/two-phase-commit.md). It waits for at most one lock at a time. The partition is
/// woken when it gets that lock or is wounded. Destroying it releases everything.
class LockOwner {
 public:
  LockOwner(LogContext& context, uint16_t partition, const LockAge& age)
      : context_(context), partition_(partition), age_(age) {}
  LockOwner(const LockOwner&) = delete;
  LockOwner& operator=(const LockOwner&) = delete;
  ~LockOwner();

  /// Returns whether this owner holds the lock. If not, it waits for it, unless it already waits.
  [[nodiscard]] bool acquire(KeyLock& lock);
  void release_if(const std::function<bool(const KeyLock&)>& is_released);

  bool is_waiting() const { return awaited_ != nullptr; }
  bool has_waited() const { return has_waited_; }
  /// Whether an older owner has had to wait for this one.
  bool is_wounded() const { return is_wounded_; }
  void wound();

  /// Unless this is kOk, requests fail with it instead of waiting for this owner.
  OutcomeCode error_for_waiters() const { return error_for_waiters_; }
  void set_error_for_waiters(OutcomeCode error) { error_for_waiters_ = error; }
  /// The error with which this owner should stop waiting, or kOk.
  OutcomeCode wait_error() const {
    return is_waiting() ? awaited_->holder->error_for_waiters_ : OutcomeCode::kOk;
  }

 private:
  void release(KeyLock& lock);

  LogContext& context_;
  const uint16_t partition_;
  const LockAge age_;
  std::vector<KeyLock*> held_;
  KeyLock* awaited_ = nullptr;
  OutcomeCode error_for_waiters_ = OutcomeCode::kOk;
  bool has_waited_ = false;
  bool is_wounded_ = false;
};

}  // namespace kindred
