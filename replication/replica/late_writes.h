#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <unordered_map>

#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"
#include "replication/replica/catch_ups.h"
#include "replication/replica/kept_write.h"
#include "replication/replica/replica.h"

namespace kindred {

/// Changes of large collections at a copy that lacks what they change: it was away, or that is
/// still on its way. They wait here while the copy catches up with who sent them, and
/// are acknowledged when it has them. What can't wait is refused, and comes again.
class LateWrites {
 public:
  /// Stores a write that waited; it may come back here.
  using Store = std::function<void(NodeId from, const LookedWrite& message, Now now)>;
  LateWrites(ShardCore& core, Replica& replica, CatchUps& catch_ups, Store store)
      : core_(core), replica_(replica), catch_ups_(catch_ups), store_(std::move(store)) {}

  /// `basis`: the last write of the key that the change builds on.
  void hold(NodeId from, const LookedWrite& message, const KeyRef& key, const Dot& basis, Now now);
  void on_reply(NodeId from, const FetchReply& reply, Now now);
  void on_peer_down(NodeId peer);
  void tick(Now now);
  bool active() const { return !keys_.empty(); }

 private:
  struct Key {
    KeyHolder key;
    NodeId source = 0;
    Dot basis;  // of the first write
    MessageId asked_as = 0;
    uint64_t asked_us = 0;
    bool is_catching_up = false;  // else the full state is fetched, of an older node
    uint32_t times = 0;           // the state was fetched, one after the other
    size_t bytes = 0;
    std::deque<KeptWrite> writes;
  };

  void ask(Key& key, Now now);
  void on_caught_up(uint64_t key_hash, MessageId id, const CaughtUp& result, Now now);
  void store_all(const Key& key, Now now);
  bool brings_basis(const Key& key, const FetchReply& reply);
  void refuse(NodeId from, MessageId id);
  void refuse_all(const Key& key);
  template <typename Predicate>
  void drop_if(Predicate is_dropped);

  ShardCore& core_;
  Replica& replica_;
  CatchUps& catch_ups_;
  const Store store_;
  uint64_t counter_ = 0;
  std::unordered_map<uint64_t, Key> keys_;        // by hash
  std::unordered_map<uint64_t, uint32_t> again_;  // those being stored again: how often asked
};

}  // namespace kindred
