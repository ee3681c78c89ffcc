#include "replication/core/waiting/key_waits.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "replication/types/collections/elements.h"

namespace kindred::core {

namespace {

/// Returns the timestamp of the stream's newest live element, or 0 if the key is no stream.
Stamp newest_stream_element(const LocalKeyState& held, uint64_t now_ms) {
  if (held.large != nullptr) {
    const bool is_live = held.large->type() == kTypeStream &&
                         !held.large->is_fully_expired(now_ms) && held.large->primary().size() != 0;
    return is_live ? held.large->primary().root().newest.stamp : 0;
  }
  const State& state = held.state;
  const auto shown = types::collection_of(state, now_ms);
  if (!shown || shown->type != kTypeStream) {
    return 0;
  }
  Stamp newest = 0;
  const ExpiryTimes expiry_times(state);
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeStream && expiry_times.is_alive(sibling, now_ms)) {
      newest = std::max(newest, sibling.dot.stamp);
    }
  }
  return newest;
}

}  // namespace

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

void WaitQueue::end(const Waiter& waiter) {
  waiting_.erase(waiter);
  woken_.erase(waiter);
}

std::vector<WaitQueue::Waiter> WaitQueue::wake(Stamp newest, uint64_t writes, uint64_t now_us) {
  std::vector<Waiter> due;
  checked_us_ = now_us;
  if (last_wake_found_nothing_ && writes_then_ == writes) {
    return due;
  }
  last_wake_found_nothing_ = false;
  for (auto found = waiting_.begin(); found != waiting_.end();) {
    if (newest <= found->second.seen) {
      ++found;
      continue;
    }
    due.push_back(found->first);
    auto woken = waiting_.extract(found++);
    woken.mapped().writes = writes;
    woken_.insert(std::move(woken));
  }
  return due;
}

void WaitQueue::drop_node(NodeId node) {
  const auto is_on_node = [node](const auto& found) { return found.first.node == node; };
  std::erase_if(waiting_, is_on_node);
  std::erase_if(woken_, is_on_node);
}

void WaitQueue::drop_unresponsive(uint64_t now_us) {
  const auto is_silent = [now_us](const auto& found) {
    return found.second.heard_us + kRenewalTimeoutUs <= now_us;
  };
  std::erase_if(waiting_, is_silent);
  std::erase_if(woken_, is_silent);
}

void WaitQueue::drop_all() {
  waiting_.clear();
  woken_.clear();
}

/// Returns the replica that should hold the partition's wait queues, or 0 if none is reachable. Any
/// replica would work, but the first responsive one usually sees new elements first.
NodeId KeyWaits::queue_node(const Await& wait) const {
  const uint16_t partition = wait.key.partition;
  // A local read waits at the replica that will coordinate it.
  if (core_.topology.scope_of(wait.key) == QuorumScope::kLocal) {
    const auto& nearby = core_.topology.group(partition, QuorumScope::kLocal).others;
    if (core_.replicas.serves(partition)) {
      return core_.self;
    }
    if (!nearby.empty()) {
      return nearby.front();
    }
  }
  NodeId unresponsive = 0;
  for (const NodeId node : core_.topology.owners(core_.topology.log_group(partition))) {
    if (node == core_.self) {
      return node;
    }
    if (!core_.topology.is_up(node)) {
      continue;
    }
    if (!core_.peers.is_unresponsive(node)) {
      return node;
    }
    unresponsive = unresponsive != 0 ? unresponsive : node;
  }
  return unresponsive;
}

void KeyWaits::submit(const Await& wait, Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  Await routed = wait;
  routed.key = core_.topology.with_partition(wait.key);
  const NodeId node = queue_node(routed);
  if (node == core_.self) {
    on_await(core_.self, routed, now);
  } else if (node != 0) {
    core_.ports.send(node, routed);
  } else if (wait.part == AwaitStatus::kRenew) {
    core_.ports.wake(wait.id);  // No replica is reachable, so let the client poll.
  }
}

/// Applies `change` to a queue and removes the queue if it becomes empty. If `change` returns true,
/// the key is checked again. Returns the next queue.
template <typename Change>
KeyWaits::Queues::iterator KeyWaits::change(Queues::iterator queue, Change change) {
  WaitQueue& waiters = queue->second.waiters;
  const size_t before = waiters.size();
  if (change(waiters)) {
    core_.key_changes.schedule_check(queue->first.hash);
  }
  core_.key_changes.resize_queue(queue->first.hash, before, waiters.size());
  if (waiters.size() > 0) {
    return std::next(queue);
  }
  core_.key_changes.unwatch(queue->first.hash);
  return queues_.erase(queue);
}

void KeyWaits::on_await(NodeId from, const Await& wait, Now now) {
  if (!core_.topology.has_cluster() ||
      !core_.topology.cluster().holds(wait.key.partition, core_.self)) {
    // This node does not store the key. The sender will repeat the message to the right replica.
    return;
  }
  const WaitQueue::Waiter waiter{from, wait.id};
  const uint64_t hash = wait.key.hash;
  Name name{hash, std::string(wait.key.key)};
  auto queue = queues_.find(name);
  if (wait.part == AwaitStatus::kEnd) {
    if (queue != queues_.end()) {
      change(queue, [&](WaitQueue& waiters) {
        waiters.end(waiter);
        return false;
      });
    }
    return;
  }
  if (core_.key_changes.blocked_clients() >= kWaitersMax &&
      (queue == queues_.end() || !queue->second.waiters.has(waiter))) {
    if (wait.part == AwaitStatus::kRenew) {
      answer(waiter);
    }
    return;
  }
  if (queue == queues_.end()) {
    core_.key_changes.watch(hash);
    queue = queues_.try_emplace(std::move(name), Queue{KeyHolder(wait.key), WaitQueue()}).first;
  }
  change(queue, [&](WaitQueue& waiters) {
    return waiters.add_or_renew(waiter, wait.seen, core_.key_changes.count(hash), now.mono_us);
  });
}

KeyWaits::Queues::iterator KeyWaits::first_of(uint64_t key_hash) {
  return queues_.lower_bound(Name{key_hash, std::string()});
}

void KeyWaits::wake(Now now) {
  for (const uint64_t hash : core_.key_changes.take_keys_to_check()) {
    // Advance the iterator first, in case serving the last waiter removes the queue.
    for (auto queue = first_of(hash); queue != queues_.end() && queue->first.hash == hash;) {
      const auto& [name, checked] = *queue++;
      const auto then = [this, served = name](bool ok, const KeyRef&, const LocalKeyState& held,
                                              Now later) {
        if (ok) {
          serve(served, held, later);
        }
      };
      core_.loads.load_one(checked.key.ref(), now, then);
    }
  }
}

void KeyWaits::serve(const Name& name, const LocalKeyState& held, Now now) {
  const auto queue = queues_.find(name);
  if (queue == queues_.end()) {
    return;
  }
  const Stamp newest = newest_stream_element(held, now.cluster_ms);
  const uint64_t writes = core_.key_changes.count(name.hash);
  for (const WaitQueue::Waiter& waiter : queue->second.waiters.wake(newest, writes, now.mono_us)) {
    answer(waiter);
  }
}

void KeyWaits::answer(const WaitQueue::Waiter& waiter) {
  if (waiter.node == core_.self) {
    core_.ports.wake(waiter.id);
  } else {
    core_.ports.send(waiter.node, Wake{waiter.id});
  }
}

void KeyWaits::drop_unresponsive(Now now) {
  for (auto queue = queues_.begin(); queue != queues_.end();) {
    queue = change(queue, [now](WaitQueue& waiters) {
      waiters.drop_unresponsive(now.mono_us);
      return false;
    });
  }
}

void KeyWaits::on_peer_down(NodeId peer) {
  for (auto queue = queues_.begin(); queue != queues_.end();) {
    queue = change(queue, [peer](WaitQueue& waiters) {
      waiters.drop_node(peer);
      return false;
    });
  }
}

/// Drops the queues of partitions that have moved away. Their clients will register with the new
/// replicas.
void KeyWaits::on_new_cluster() {
  for (auto queue = queues_.begin(); queue != queues_.end();) {
    KeyHolder& key = queue->second.key;
    key.set_partition(core_.topology.with_partition(key.ref()).partition);
    const bool is_held = core_.topology.cluster().holds(key.partition(), core_.self);
    queue = change(queue, [is_held](WaitQueue& waiters) {
      if (!is_held) {
        waiters.drop_all();
      }
      return false;
    });
  }
}

}  // namespace kindred::core
