#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "replication/atomic/leadership.h"
#include "replication/core/shard_core.h"
#include "replication/maintenance/tree_keeper.h"
#include "replication/replica/key_sync.h"

namespace kindred::maintenance {

/// Removes the expired parts of collections (docs/design/types.md). Another replica may know of a
/// renewal, so each attempt first fetches the key from its peers. Use it only on the shard's
/// thread.
///
/// Hash fields are removed by a write at the partition's leader, so that each expiry is reported in
/// ReplicaNotifications at most once. A collection that is written with local quorums must not
/// depend on the leader, so its replica purges the expired elements by raising its own floor. The
/// class also has the leader repeat the TTL of a string counter for increments that it has missed.
class ElementExpirer {
 public:
  /// The arguments must outlive the object.
  ElementExpirer(core::ShardCore& core, atomic::Leadership& leadership, replica::KeySync& key_sync,
                 TreeKeeper& tree_keeper)
      : core_(core), leadership_(leadership), key_sync_(key_sync), tree_keeper_(tree_keeper) {}

  void tick(Now now);
  /// Returns whether any work is under way or due within a few seconds.
  bool active() const;
  bool has_future_work() const { return !core_.field_expiries.empty() || !postponed_.empty(); }

 private:
  /// One attempt to remove a key's expired fields or elements.
  struct Attempt {
    KeyHolder key;
    uint64_t until_ms = 0;    // The attempt concerns what has expired up to this time.
    ActorId actor = 0;        // The local replica's writer id, which changes if it loses data.
    size_t pending = 0;       // The number of replicas whose state is still being fetched.
    bool may_remove = false;  // If false, fields are only retired, and elements are kept.
    bool is_purge = false;
  };

  void rescan_partitions(Now now);
  void examine(bool ok, const KeyRef& key, const core::LocalKeyState& held, Now now);
  void wait_for_leader(Attempt& attempt, uint64_t expiry_ms, Now now);
  void fetch_from_peers(Attempt& attempt, Now now);
  void on_fetched(uint64_t key_hash, const replica::CaughtUp& result, Now now);
  bool start_purge(const KeyRef& key, const core::LocalKeyState& held, Now now);
  void raise_floor(bool ok, const KeyRef& key, const core::LocalKeyState& held, Now now);
  void submit(const Attempt& attempt, Now now,
              Modification change = Modification::kRemoveExpiredFields);
  void on_reply(uint64_t key_hash, atomic::Forwarder::Result result, const ExecuteReply* reply,
                Now now);
  /// Ends the attempt, and examines the key again at `next_ms` unless that is 0.
  void finish(uint64_t key_hash, uint64_t next_ms);
  bool reaches_all_replicas(uint16_t partition) const;
  bool may_resume(uint16_t partition) const;
  bool reaches_every_site(uint16_t partition) const;

  core::ShardCore& core_;
  atomic::Leadership& leadership_;
  replica::KeySync& key_sync_;
  TreeKeeper& tree_keeper_;
  std::map<uint64_t, Attempt> attempts_;  // By key hash.
  /// The partitions with fields that could not be removed, which are scanned once may_resume().
  std::set<uint16_t> postponed_;
  /// When this node may next send a request for a partition that it does not lead.
  std::map<uint16_t, uint64_t> next_reminder_us_;
};

}  // namespace kindred::maintenance
