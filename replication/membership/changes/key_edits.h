#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred::membership {

// Edits of the cluster configuration that flush or relocate keys. Functions that return a string
// return it empty on success, and otherwise return the error reply without the leading '-'.

/// Implements FLUSHALL and FLUSHDB by invalidating all versions up to `stamp` in these databases.
void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterConfig* next);

/// Implements SWAPDB by exchanging the SELECT indexes of two databases. The indexes are looked up
/// in `seen`, the configuration that the command started with, so that applying the edit twice does
/// not swap them back.
[[nodiscard]] std::string swap_databases(uint8_t one, uint8_t other, const ClusterConfig& seen,
                                         ClusterConfig* next);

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
