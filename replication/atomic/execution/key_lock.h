#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "replication/atomic/log/log_context.h"
#include "replication/ports/transaction_steps.h"

namespace kindred::atomic {

class LockOwner;

/// An exclusive lock on one key. Its holder keeps a pointer to it, so it must not be moved while
/// locked.
struct KeyLock {
  LockOwner* holder = nullptr;
  std::vector<LockOwner*> waiters;  // The waiting requests, oldest first.
};

/// What a leader needs to know of a procedure to decide whether a handover may interrupt it.
struct ProcedureAge {
  uint64_t began_ms = 0;     // The cluster time at which it first asked for a lock.
  bool has_waited = false;   // True if it has waited for a lock.
  bool is_repeated = false;  // True if a leader change has interrupted it before.
};

/// The key locks of one request or transaction in one group. Deadlocks are prevented by
/// wound-wait: an older waiter marks a younger holder as wounded, and a wounded holder restarts
/// rather than wait for another lock (docs/design/transactions.md).
///
/// An owner waits for at most one lock at a time. Its group is scheduled to run when it gets
/// that lock or is wounded. The destructor releases all its locks.
class LockOwner {
 public:
  LockOwner(LogContext& context, uint16_t group, const LockAge& age)
      : context_(context), group_(group), age_(age) {}
  LockOwner(const LockOwner&) = delete;
  LockOwner& operator=(const LockOwner&) = delete;
  ~LockOwner();

  /// Tries to take the lock without blocking, and returns true if this owner holds it. Otherwise
  /// the owner joins the lock's queue, unless it is already waiting for a lock.
  [[nodiscard]] bool acquire(KeyLock& lock);
  void release_if(const std::function<bool(const KeyLock&)>& is_released);

  bool is_waiting() const { return awaited_ != nullptr; }
  bool has_waited() const { return has_waited_; }
  ProcedureAge procedure_age(bool is_repeated) const {
    return {age_.began / LockAge::kPerMs, has_waited_, is_repeated};
  }
  /// Returns true if an older request has had to wait for one of this owner's locks.
  bool is_wounded() const { return is_wounded_; }
  void wound();

  /// Returns the error that other requests get instead of waiting for this owner's locks, or kOk if
  /// they should wait.
  OutcomeCode error_for_waiters() const { return error_for_waiters_; }
  void set_error_for_waiters(OutcomeCode error) { error_for_waiters_ = error; }
  /// Returns the error with which this owner should give up waiting for a lock, or kOk if there is
  /// none.
  OutcomeCode wait_error() const {
    return is_waiting() ? awaited_->holder->error_for_waiters_ : OutcomeCode::kOk;
  }

 private:
  void release(KeyLock& lock);

  LogContext& context_;
  const uint16_t group_;
  const LockAge age_;
  std::vector<KeyLock*> held_;
  KeyLock* awaited_ = nullptr;
  OutcomeCode error_for_waiters_ = OutcomeCode::kOk;
  bool has_waited_ = false;
  bool is_wounded_ = false;
};

}  // namespace kindred::atomic
