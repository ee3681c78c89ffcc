#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/core/store/key_loads.h"
#include "replication/replica/key_sync.h"

namespace kindred::atomic {

/// Reconciles individual keys with a majority of their replicas, which is called a key check. After
/// a successful check, this replica and that majority have merged each other's versions of the key.
class KeyChecks {
 public:
  using Callback = std::function<void(bool ok, Now now)>;
  /// Returns true if the peer may count towards the majority. A leader accepts only peers that have
  /// accepted its term.
  using IsEligible = std::function<bool(NodeId peer)>;

  KeyChecks(core::ShardCore& core, core::KeyLoads& loads, replica::KeySync& key_sync)
      : core_(core), loads_(loads), key_sync_(key_sync), counter_(core.config.id_seed) {}

  /// Starts reconciling `key`. `then` receives the result, possibly before this call returns.
  /// `owner` identifies the caller for cancel().
  void start(const void* owner, const KeyRef& key, IsEligible is_eligible, Callback then, Now now);
  /// The nodes that may hold writes which a sloppy quorum has acknowledged.
  struct Sources {
    std::vector<NodeId> replicas;
    std::vector<NodeId> hint_holders;
    /// Called for each node that turns out to hold no hint of the partition for this replica.
    std::function<void(NodeId)> on_no_hints;
  };
  /// Merges what `sources` hold of `key` into the local replica. It waits for them for at most a
  /// quarter of the request timeout, so `then` always receives true.
  void gather(const void* owner, const KeyRef& key, const Sources& sources, Callback then, Now now);
  /// Drops the owner's checks without calling their callbacks.
  void cancel(const void* owner);
  void on_reply(NodeId from, const FetchReply& reply, Now now);
  void tick(Now now);
  bool needs_tick() const { return !checks_.empty(); }

 private:
  enum class PeerState : uint8_t { kNotAsked, kAsked, kExchanging, kReconciled };
  struct Check {
    const void* owner = nullptr;
    KeyHolder key;
    IsEligible is_eligible;
    Callback then;
    Digest digest = 0;
    /// The monotonic time at which the peers were first asked, or 0 while the key is still loading
    /// locally.
    uint64_t asked_us = 0;
    uint64_t resend_at_us = 0;
    std::map<NodeId, PeerState> peers;
    /// For gather(), the sources that are still awaited.
    std::optional<Sources> sources;
  };

  Check& add(MessageId* id, const void* owner, const KeyRef& key, Callback then);
  void take_hints(NodeId from, const FetchReply& reply, Now now);
  void on_gathered(MessageId id, std::vector<NodeId> Sources::*kind, NodeId node, Now now);
  void advance(MessageId id, Now now);
  void ask(MessageId id, Check& check, Now now);
  void finish(MessageId id, bool ok, Now now) { checks_.extract(id).mapped().then(ok, now); }

  core::ShardCore& core_;
  core::KeyLoads& loads_;
  replica::KeySync& key_sync_;
  uint64_t counter_;
  std::map<MessageId, Check> checks_;
};

}  // namespace kindred::atomic
