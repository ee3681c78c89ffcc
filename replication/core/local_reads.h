#pragma once

#include <algorithm>

#include "replication/core/shard_core.h"

namespace kindred::core {

/// Returns true if the entries may have been acknowledged before the partition had a second site.
/// Their replies did not wait for the site to store them, so local reads must wait instead.
inline bool may_predate_second_site(ShardCore& core, const GroupLogs::Pending& entries, Now now) {
  const auto is_local = [&](NodeId node) { return core.topology.sites().is_local(node); };
  LogPosition committed;
  return entries.through != 0 && core.topology.reads_old(entries.group) &&
         std::ranges::all_of(core.topology.owners(entries.group), is_local) &&
         (!core.logs->bootstrap_position(entries.group, &committed, now) ||
          entries.through <= committed.index);
}

}  // namespace kindred::core
