#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "replication/base/timing.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::core {

/// The clients that are blocked on one key and data type, in arrival order. A woken client keeps
/// its position until it reports that it was served or times out. Times are microseconds on the
/// caller's clock.
class WaitQueue {
 public:
  struct Waiter {
    uint64_t since = 0;  // When the client blocked (see Await::since).
    NodeId node = 0;
    MessageId id = 0;
    friend auto operator<=>(const Waiter&, const Waiter&) = default;
  };

  /// A woken client that does not respond within this time is skipped.
  static constexpr uint64_t kTimeoutUs = timing::kPeerTimeoutUs;
  /// Nodes renew each client's wait about once a second. A wait that is not renewed for this long
  /// is dropped.
  static constexpr uint64_t kRenewalTimeoutUs = 5'000'000;
  /// While clients wait, the key is checked at this interval even if it was not written.
  static constexpr uint64_t kRecheckUs = 1'000'000;

  /// If `takes` is true, each element serves only one client. Otherwise it serves all of them.
  explicit WaitQueue(bool takes) : takes_(takes) {}

  size_t size() const { return waiting_.size() + woken_.size(); }
  bool has(const Waiter& waiter) const {
    return waiting_.contains(waiter) || woken_.contains(waiter);
  }

  /// Adds or renews a client that waits for elements newer than `seen`. `writes` is the key's
  /// current write count. Returns true if the key should be checked for elements.
  [[nodiscard]] bool add_or_renew(const Waiter& waiter, Stamp seen, uint64_t writes,
                                  uint64_t now_us);
  /// Removes a client. Returns true if other clients may now be served.
  [[nodiscard]] bool end(const Waiter& waiter);

  /// Returns the clients to wake, given the ascending timestamps of the key's live elements.
  [[nodiscard]] std::vector<Waiter> wake(std::span<const Stamp> living, uint64_t writes,
                                         uint64_t now_us);

  // Removes all clients of a node. Returns true if other clients may now be served.
  [[nodiscard]] bool drop_node(NodeId node);
  void drop_unresponsive(uint64_t now_us);
  void drop_all();
  /// Removes the clients that were woken at or before `woken_us` and have not responded. Returns
  /// how many were removed.
  size_t drop_woken_until(uint64_t woken_us);

 private:
  struct WaiterState {
    Stamp seen = 0;
    uint64_t heard_us = 0;
    uint64_t woken_us = 0;
    uint64_t writes = 0;  // The key's write count when the client was woken.
  };
  using Waiters = std::map<Waiter, WaiterState>;

  bool takes_;
  Waiters waiting_;
  Waiters woken_;
  uint64_t checked_us_ = 0;
  /// True if a woken client found nothing, so that waking another is pointless until the key is
  /// written.
  bool last_wake_found_nothing_ = false;
  uint64_t writes_then_ = 0;
};

/// Manages clients that are blocked on keys, for example by BLPOP (docs/design/types.md). It
/// registers local clients with the key's first reachable replica. On that replica, it queues the
/// clients of all nodes and wakes them in order. A woken client simply retries its command, so a
/// spurious wake-up is harmless.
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
  /// Skips woken clients that have not responded in time, so that the next ones can be served.
  void tick(Now now);
  /// Returns true if a woken client may still have to report the result of its retry.
  bool active() const { return !woken_.empty(); }
  /// Drops the clients whose nodes have stopped renewing their waits.
  void drop_unresponsive(Now now);
  void on_peer_down(NodeId peer);
  void on_new_cluster();

 private:
  /// Identifies a wait queue. A key has separate queues for each data type, and for clients that
  /// consume and clients that only read.
  struct Name {
    uint64_t hash = 0;
    std::string key;
    uint8_t type = 0;
    bool takes = false;
    friend auto operator<=>(const Name&, const Name&) = default;
  };
  struct Queue {
    KeyHolder key;
    WaitQueue waiters;
  };
  using Queues = std::map<Name, Queue>;
  struct Woken {
    uint64_t at_us = 0;
    uint64_t key_hash = 0;
  };

  NodeId queue_node(const Await& wait) const;
  Queues::iterator first_of(uint64_t key_hash);
  void answer(const WaitQueue::Waiter& waiter);
  void serve(const Name& name, const LocalKeyState& held, Now now);
  template <typename Change>
  Queues::iterator change(Queues::iterator queue, Change change);

  ShardCore& core_;
  Queues queues_;  // The wait queues. A queue is removed when it becomes empty.
  /// Recent wake-ups, oldest first. Some of the clients may already have responded.
  std::deque<Woken> woken_;
};

}  // namespace kindred::core
