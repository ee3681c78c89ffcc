#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>

#include "replication/core/key_loads.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"
#include "replication/waiting/wait_queue.h"

namespace kindred {

/// Clients that wait until a key holds something for them (docs/design/waiting.md). Those of this
/// node it places at the owner where requests on the key meet; of all nodes' clients it keeps the
/// queue for keys that meet here, and wakes who is next. A wake is a hint: the client then asks as
/// if it had just come, so no answer depends on any of this.
class KeyWaits {
 public:
  KeyWaits(ShardCore& core, KeyLoads& loads) : core_(core), loads_(loads) {}
  KeyWaits(const KeyWaits&) = delete;
  KeyWaits& operator=(const KeyWaits&) = delete;

  /// Waiters that one shard keeps. More of them are woken now and then, and ask for themselves.
  static constexpr size_t kWaitersMax = 200'000;

  /// Of a client of this node.
  void place(const Await& wait, Now now);
  void on_await(NodeId from, const Await& wait, Now now);
  /// Looks at the keys that were written since the last call, or that somebody came for, and wakes
  /// those whose turn it is. Not within a step.
  void wake(Now now);
  /// Passes over those that were woken and say nothing.
  void tick(Now now);
  /// Whether somebody was woken and has yet to say what came of it.
  bool active() const { return !woken_.empty(); }
  /// Lets go of clients whose nodes speak of them no more.
  void drop_silent(Now now);
  void on_peer_down(NodeId peer);
  void on_new_cluster();

 private:
  /// A queue is for one type of a key's elements, and for those who take or those who read.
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

  NodeId meeting_place(uint16_t partition) const;
  Queues::iterator first_of(uint64_t key_hash);
  void look(Queues::iterator queue, Now now);
  void answer(const WaitQueue::Waiter& waiter);
  void serve(const Name& name, HeldKey& held, Now now);
  template <typename Change>
  Queues::iterator change(Queues::iterator queue, Change change);

  ShardCore& core_;
  KeyLoads& loads_;
  Queues queues_;  // none is empty
  size_t waiters_ = 0;
  std::deque<Woken> woken_;  // the first ones first; some have spoken since
};

}  // namespace kindred
