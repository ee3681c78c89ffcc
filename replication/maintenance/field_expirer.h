#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "replication/atomic/leadership.h"
#include "replication/core/shard_core.h"
#include "replication/maintenance/tree_keeper.h"
#include "replication/replica/catch_ups.h"

namespace kindred::maintenance {

/// Removes expired hash fields that no client accesses, and reports them in ReplicaNotifications.
/// The removal is a write at the partition's leader, so each expiry is reported at most once. See
/// docs/design/types.md. Use it only on the shard's thread.
class FieldExpirer {
 public:
  /// The arguments must outlive the object.
  FieldExpirer(core::ShardCore& core, atomic::Leadership& leadership, replica::CatchUps& catch_ups,
               TreeKeeper& tree_keeper)
      : core_(core), leadership_(leadership), catch_ups_(catch_ups), tree_keeper_(tree_keeper) {}

  void tick(Now now);
  /// Returns whether any work is under way or due within a few seconds.
  bool active() const;
  bool has_future_work() const { return !core_.field_expiries.empty() || !postponed_.empty(); }

 private:
  /// One attempt to remove a key's expired fields.
  struct Attempt {
    KeyHolder key;
    uint64_t until_ms = 0;    // The attempt concerns the fields that expired up to this time.
    ActorId actor = 0;        // The local replica's writer id, which changes if it loses data.
    size_t pending = 0;       // The number of replicas whose state is still being fetched.
    bool may_remove = false;  // If false, the fields are only retired.
  };

  void rescan_partitions(Now now);
  void examine(bool ok, const KeyRef& key, const core::LocalKeyState& held, Now now);
  void wait_for_leader(Attempt& attempt, uint64_t expiry_ms, Now now);
  void fetch_from_peers(Attempt& attempt, Now now);
  void on_fetched(uint64_t key_hash, const replica::CaughtUp& result, Now now);
  void submit(const Attempt& attempt, Now now);
  void on_reply(uint64_t key_hash, atomic::Forwarder::Result result, const ExecuteReply* reply,
                Now now);
  /// Ends the attempt, and examines the key again at `next_ms` unless that is 0.
  void finish(uint64_t key_hash, uint64_t next_ms);
  bool reaches_all_replicas(uint16_t partition) const;

  core::ShardCore& core_;
  atomic::Leadership& leadership_;
  replica::CatchUps& catch_ups_;
  TreeKeeper& tree_keeper_;
  std::map<uint64_t, Attempt> attempts_;  // By key hash.
  /// The partitions with retired fields, which are scanned when all their replicas are reachable.
  std::set<uint16_t> postponed_;
  /// When this node may next send a request for a partition that it does not lead.
  std::map<uint16_t, uint64_t> next_reminder_us_;
};

}  // namespace kindred::maintenance
