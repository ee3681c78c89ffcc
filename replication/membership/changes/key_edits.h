#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred::membership {

// Edits of the cluster configuration that flush or relocate keys. Functions that return a string
// return it empty on success, and otherwise return the error reply without the leading '-'.

/// Implements FLUSHALL and FLUSHDB by invalidating all versions up to `stamp` in these databases.
void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterConfig* next);

/// The edit of one SWAPDB, which exchanges the SELECT indexes of two databases. It is called again
/// whenever another proposal seems to have won, and takes effect at most once.
class DatabaseSwap {
 public:
  /// `id` must be random.
  DatabaseSwap(uint8_t one, uint8_t other, uint64_t id) : one_(one), other_(other), id_(id | 1) {}
  [[nodiscard]] std::string operator()(ClusterConfig* next);

 private:
  uint8_t one_;
  uint8_t other_;
  uint64_t id_;
  uint64_t tried_epoch_ = 0;  // The epoch of the last proposal with this swap, or 0.
  uint64_t swap_before_ = 0;  // The value of ClusterConfig::last_swap that it replaced.
};

/// A flush or SWAPDB. It must reach so many members that the others cannot serve any of the keys.
struct DatabaseChange {
  std::string command;
  DatabaseSet databases = kAllDatabases;
  bool has_local_quorums = false;  // Whether this node's default quorum scope is local.

  /// Returns an error if the members outside `reached` are a majority of the replicas of a
  /// partition or, with local quorums, of its replicas in one site. `is_applied` selects the text.
  [[nodiscard]] std::string check_reach(const ClusterConfig& config,
                                        const std::set<NodeId>& reached, bool is_applied) const;
};

/// The following functions advance a key migration, which moves keys to new slots after a KEYSPACE
/// ... TOGETHER change. Several nodes may try the same step at once, so a call fails unless the
/// migration is in the expected phase. `since_epoch` identifies the migration.
[[nodiscard]] std::string begin_key_migration(const Keyspaces& wanted, NodeId driver,
                                              ClusterConfig* next);
[[nodiscard]] std::string abort_key_migration(uint64_t since_epoch, ClusterConfig* next);
[[nodiscard]] std::string begin_migrating_keys(uint64_t since_epoch, ClusterConfig* next);
/// Ends the migration and invalidates the records that remain in the old slots.
[[nodiscard]] std::string end_key_migration(uint64_t since_epoch, ClusterConfig* next);

inline constexpr std::string_view kKeyMigrationUnderWay =
    "TRYAGAIN keys are being moved after a KEYSPACE TOGETHER change; retry when that finishes";

}  // namespace kindred::membership
