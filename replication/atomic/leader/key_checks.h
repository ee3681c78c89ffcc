#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/site_messages.h"
#include "replication/replica/key_sync.h"

namespace kindred::atomic {

/// Makes sure that the local replica of a key is recent enough for an atomic command, which is
/// called a key check. KeySync transfers the key. The kinds of check differ only in which peers
/// they ask, and in when they are satisfied.
class KeyChecks {
 public:
  /// Receives the result of a check, possibly before the call that starts it returns.
  using Callback = std::function<void(bool ok, Now now)>;
  /// Returns true if the peer may count towards the majority. A leader accepts only peers that have
  /// accepted its term.
  using IsEligible = std::function<bool(NodeId peer)>;

  KeyChecks(core::ShardCore& core, replica::KeySync& key_sync);
  ~KeyChecks();

  /// Makes this replica and a majority merge each other's versions of `key`. `owner` identifies the
  /// caller for cancel().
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
  enum class Until : uint8_t {
    kVisible,  // Loads return the writes.
    kStored,   // They are also as durable as an acknowledged write.
  };
  /// Waits until the local replica has the given writes. They are normally on their way already, so
  /// they are fetched from other replicas only after a short delay.
  void await(const KeyVersion& version, Until until, Callback then, Now now);
  /// Drops the owner's checks without calling their callbacks.
  void cancel(const void* owner);

  void on_reply(NodeId from, const FetchReply& reply, Now now);
  void on_stored(StoreToken token, bool ok, Now now);
  /// Examines the awaited keys that have changed.
  void run(Now now);
  void tick(Now now);
  bool needs_tick() const { return !checks_.empty(); }

 private:
  class Check;
  class MajorityCheck;
  class SloppyCheck;
  class VersionCheck;

  template <typename Kind>
  Kind& add(const void* owner, const KeyRef& key, Callback then, Now now);

  core::ShardCore& core_;
  replica::KeySync& key_sync_;
  uint64_t counter_;
  std::map<MessageId, VersionCheck*> awaiting_;  // The checks that run() examines.
  std::map<MessageId, std::unique_ptr<Check>> checks_;
};

}  // namespace kindred::atomic
