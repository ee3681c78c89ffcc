#include "replication/atomic/execution/key_lock.h"

#include <algorithm>

#include "replication/base/assert.h"

namespace kindred::atomic {

LockOwner::~LockOwner() {
  if (is_waiting()) {
    std::erase(awaited_->waiters, this);
  }
  for (KeyLock* lock : held_) {
    release(*lock);
  }
}

bool LockOwner::acquire(KeyLock& lock) {
  if (lock.holder == this || is_waiting()) {
    return lock.holder == this;
  }
  if (lock.holder == nullptr) {
    lock.holder = this;
    held_.push_back(&lock);
    return true;
  }
  awaited_ = &lock;
  has_waited_ = true;
  lock.waiters.insert(std::ranges::upper_bound(lock.waiters, age_, {}, &LockOwner::age_), this);
  if (age_ < lock.holder->age_) {
    lock.holder->wound();
  }
  return false;
}

void LockOwner::wound() {
  is_wounded_ = true;
  context_.wake(group_);
}

void LockOwner::release_if(const std::function<bool(const KeyLock&)>& is_released) {
  for (KeyLock* lock : std::exchange(held_, {})) {
    is_released(*lock) ? release(*lock) : held_.push_back(lock);
  }
}

/// Passes the lock to the oldest waiter. All remaining waiters are younger than the new holder, so
/// the wound-wait rule lets them keep waiting.
void LockOwner::release(KeyLock& lock) {
  KINDRED_ASSERT(lock.holder == this, "Only its holder releases a lock.");
  lock.holder = nullptr;
  if (!lock.waiters.empty()) {
    lock.holder = lock.waiters.front();
    lock.waiters.erase(lock.waiters.begin());
    lock.holder->awaited_ = nullptr;
    lock.holder->held_.push_back(&lock);
    context_.wake(group_);
  }
}

}  // namespace kindred::atomic
