#include "replication/core/waiting/wait_queue.h"

#include <algorithm>
#include <utility>

namespace kindred::core {

bool WaitQueue::add_or_renew(const Waiter& waiter, Stamp seen, uint64_t writes, uint64_t now_us) {
  const auto woken = woken_.extract(waiter);
  if (!woken.empty() && woken.mapped().writes == writes) {
    last_wake_found_nothing_ = true;
    writes_then_ = writes;
  }
  const auto [found, is_new] = waiting_.try_emplace(waiter);
  found->second = {.seen = seen, .heard_us = now_us};
  const bool is_due_again = !is_new && now_us - checked_us_ >= kRecheckUs;
  if (is_due_again) {
    last_wake_found_nothing_ = false;
  }
  return is_due_again || (is_new && !(last_wake_found_nothing_ && writes_then_ == writes));
}

bool WaitQueue::end(const Waiter& waiter) {
  return waiting_.erase(waiter) == 0 && woken_.erase(waiter) > 0 && !waiting_.empty();
}

std::vector<WaitQueue::Waiter> WaitQueue::wake(std::span<const Stamp> living, uint64_t writes,
                                               uint64_t now_us) {
  std::vector<Waiter> due;
  checked_us_ = now_us;
  if (last_wake_found_nothing_ && writes_then_ == writes) {
    return due;
  }
  last_wake_found_nothing_ = false;
  for (auto found = waiting_.begin(); found != waiting_.end();) {
    const auto newer = living.end() - std::ranges::upper_bound(living, found->second.seen);
    if (static_cast<size_t>(newer) <= (takes_ ? woken_.size() : 0)) {
      if (takes_) {
        break;  // Later clients must not overtake this one.
      }
      ++found;
      continue;
    }
    due.push_back(found->first);
    auto woken = waiting_.extract(found++);
    woken.mapped().woken_us = now_us;
    woken.mapped().writes = writes;
    woken_.insert(std::move(woken));
  }
  return due;
}

bool WaitQueue::drop_node(NodeId node) {
  const auto is_on_node = [node](const auto& found) { return found.first.node == node; };
  std::erase_if(waiting_, is_on_node);
  return std::erase_if(woken_, is_on_node) > 0 && !waiting_.empty();
}

void WaitQueue::drop_unresponsive(uint64_t now_us) {
  std::erase_if(waiting_, [now_us](const auto& found) {
    return found.second.heard_us + kRenewalTimeoutUs <= now_us;
  });
}

void WaitQueue::drop_all() {
  waiting_.clear();
  woken_.clear();
}

size_t WaitQueue::drop_woken_until(uint64_t woken_us) {
  return std::erase_if(woken_,
                       [woken_us](const auto& found) { return found.second.woken_us <= woken_us; });
}

}  // namespace kindred::core
