#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::core {

/// The clients that are blocked in XREAD on one key. Times are microseconds on the caller's clock.
class WaitQueue {
 public:
  struct Waiter {
    NodeId node = 0;
    MessageId id = 0;
    friend auto operator<=>(const Waiter&, const Waiter&) = default;
  };

  /// Nodes renew each client's wait about once a second. A wait that is not renewed for this long
  /// is dropped.
  static constexpr uint64_t kRenewalTimeoutUs = 5'000'000;
  /// While clients wait, the key is checked at this interval even if it was not written.
  static constexpr uint64_t kRecheckUs = 1'000'000;

  size_t size() const { return waiting_.size() + woken_.size(); }
  bool has(const Waiter& waiter) const {
    return waiting_.contains(waiter) || woken_.contains(waiter);
  }

  /// Adds or renews a client that waits for elements newer than `seen`. `writes` is the key's
  /// current write count. Returns true if the key should be checked for elements.
  [[nodiscard]] bool add_or_renew(const Waiter& waiter, Stamp seen, uint64_t writes,
                                  uint64_t now_us);
  void end(const Waiter& waiter);

  /// Returns the clients to wake, given the timestamp of the stream's newest element.
  [[nodiscard]] std::vector<Waiter> wake(Stamp newest, uint64_t writes, uint64_t now_us);

  void drop_node(NodeId node);
  void drop_unresponsive(uint64_t now_us);
  void drop_all();

 private:
  struct WaiterState {
    Stamp seen = 0;
    uint64_t heard_us = 0;
    uint64_t writes = 0;  // The key's write count when the client was woken.
  };
  using Waiters = std::map<Waiter, WaiterState>;

  Waiters waiting_;
  Waiters woken_;
  uint64_t checked_us_ = 0;
  /// True if a woken client found nothing, so that waking another is pointless until the key is
  /// written.
  bool last_wake_found_nothing_ = false;
  uint64_t writes_then_ = 0;
};

/// Manages the clients that are blocked in XREAD (docs/design/blocking.md). It registers local
/// clients with the key's first reachable replica, and on that replica wakes the clients of all
/// nodes. A woken client simply reads again, so a spurious wake-up is harmless.
class KeyWaits {
 public:
  explicit KeyWaits(ShardCore& core) : core_(core) {}
  KeyWaits(const KeyWaits&) = delete;
  KeyWaits& operator=(const KeyWaits&) = delete;

  /// The maximum number of waiters that a shard queues. Further clients are woken periodically and
  /// poll instead.
  static constexpr size_t kWaitersMax = 200'000;

  /// Sends the status of a blocked local client to the replica that holds the key's wait queue.
  void submit(const Await& wait, Now now);
  void on_await(NodeId from, const Await& wait, Now now);
  /// Checks the keys that were written or gained a waiter since the last call, and wakes the
  /// clients that can be served. Do not call it while the shard is handling another event.
  void wake(Now now);
  /// Drops the clients whose nodes have stopped renewing their waits.
  void drop_unresponsive(Now now);
  void on_peer_down(NodeId peer);
  void on_new_cluster();

 private:
  struct Name {
    uint64_t hash = 0;
    std::string key;
    friend auto operator<=>(const Name&, const Name&) = default;
  };
  struct Queue {
    KeyHolder key;
    WaitQueue waiters;
  };
  using Queues = std::map<Name, Queue>;

  NodeId queue_node(const Await& wait) const;
  Queues::iterator first_of(uint64_t key_hash);
  void answer(const WaitQueue::Waiter& waiter);
  void serve(const Name& name, const LocalKeyState& held, Now now);
  template <typename Change>
  Queues::iterator change(Queues::iterator queue, Change change);

  ShardCore& core_;
  Queues queues_;  // The wait queues. A queue is removed when it becomes empty.
};

}  // namespace kindred::core
