#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "replication/base/result.h"
#include "replication/membership/cluster.h"

namespace kindred::membership {

// Edits of the cluster configuration that flush or relocate keys. An error is the reply to the
// client, without the leading '-'.

/// A flush is refused if the members' clocks differ by more than this, because its timestamp would
/// lie far in the future for some member.
inline constexpr uint64_t kClockSkewMsMax = 24ULL * 3600 * 1000;

/// Implements FLUSHALL and FLUSHDB by invalidating all versions up to `stamp` in these databases.
/// DatabaseChange::check_reach() ensures that the members which miss it cannot form a quorum.
void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterConfig* next);

/// Implements SWAPDB by exchanging the SELECT indexes of two databases. The leaders must
/// have stopped executing requests (see ClusterConfig::barrier).
void swap_databases(uint8_t one, uint8_t other, ClusterConfig* next);
/// Raises the barrier for `owner`, or lifts it if that is 0. Either ends the terms of all leaders.
void set_barrier(NodeId owner, ClusterConfig* next);

/// A flush or SWAPDB. It must reach so many members that the others cannot serve any of the keys.
struct DatabaseChange {
  DatabaseSet flushed = kAllDatabases;                      // It is ignored in a swap.
  std::optional<std::pair<uint8_t, uint8_t>> swapped = {};  // The SELECT indexes to exchange.
  bool has_local_quorums = false;  // Whether this node's default quorum scope is local.

  std::string command() const {
    return swapped ? "SWAPDB" : flushed == kAllDatabases ? "FLUSHALL" : "FLUSHDB";
  }
  /// Returns an error unless `reached` includes a majority of the replicas of each partition and,
  /// with local quorums, half of its replicas in each site. Once the change `is_applied`, half of
  /// the replicas are enough.
  Result<> check_reach(const ClusterConfig& config, const std::set<NodeId>& reached,
                       bool is_applied) const;
};

/// The following functions advance a key migration, which moves keys to new slots after a change of
/// their colocation. Several nodes may try the same step at once, so a call fails unless the
/// migration is in the expected phase. `since_epoch` identifies the migration. Automatic rules
/// that a TOGETHER rule of `wanted` covers are dropped.
Result<> begin_key_migration(const Keyspaces& wanted, Colocations colocations, NodeId driver,
                             ClusterConfig* next);
Result<> abort_key_migration(uint64_t since_epoch, ClusterConfig* next);
Result<> begin_migrating_keys(uint64_t since_epoch, ClusterConfig* next);
/// Ends the migration and invalidates the records that remain in the old slots.
Result<> end_key_migration(uint64_t since_epoch, ClusterConfig* next);

inline constexpr char kKeyMigrationUnderWay[] =
    "TRYAGAIN keys are being moved to colocate or spread them; retry when that finishes";

}  // namespace kindred::membership
