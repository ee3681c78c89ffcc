#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred {

// Edits of the next cluster document that say which keys there are, and where. Those that return a
// text are as Membership::DocumentEdit: empty, or the error line without '-'.

/// FLUSHALL, FLUSHDB: what is stamped up to `stamp` in these databases is dead.
void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterDocument* next);

/// SWAPDB: two databases exchange their numbers. Does nothing where that was done since `seen`, as
/// an edit may be tried again.
[[nodiscard]] std::string swap_databases(uint8_t one, uint8_t other, const ClusterDocument& seen,
                                         ClusterDocument* next);

/// The phases of a Regrouping. One that comes for another phase, or for another `since_epoch` than
/// the document's, is refused: several nodes may drive at once.
[[nodiscard]] std::string begin_regrouping(const Keyspaces& wanted, NodeId driver,
                                           ClusterDocument* next);
[[nodiscard]] std::string give_up_regrouping(uint64_t since_epoch, ClusterDocument* next);
[[nodiscard]] std::string begin_carrying(uint64_t since_epoch, ClusterDocument* next);
/// What lies at the old places is dead from here on.
[[nodiscard]] std::string end_regrouping(uint64_t since_epoch, ClusterDocument* next);

inline constexpr std::string_view kRegroupingUnderWay =
    "TRYAGAIN keys are being moved for a keyspace's TOGETHER; ask again when that is done";

}  // namespace kindred
