#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "replication/core/shard_core.h"
#include "replication/core/store/key_loads.h"
#include "replication/core/waiting/wait_queue.h"
#include "replication/ports/key_holder.h"

namespace kindred::core {

/// Manages clients that are blocked on keys, for example by BLPOP (docs/design/types.md). It
/// registers local clients with the key's first reachable replica. On that replica, it queues the
/// clients of all nodes and wakes them in order. A woken client simply retries its command, so a
/// spurious wake-up is harmless.
class KeyWaits {
 public:
  KeyWaits(ShardCore& core, KeyLoads& loads) : core_(core), loads_(loads) {}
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
  void check_key(Queues::iterator queue, Now now);
  void answer(const WaitQueue::Waiter& waiter);
  void serve(const Name& name, LocalKeyState& held, Now now);
  template <typename Change>
  Queues::iterator change(Queues::iterator queue, Change change);

  ShardCore& core_;
  KeyLoads& loads_;
  Queues queues_;  // The wait queues. A queue is removed when it becomes empty.
  size_t waiters_ = 0;
  /// Recent wake-ups, oldest first. Some of the clients may already have responded.
  std::deque<Woken> woken_;
};

}  // namespace kindred::core
