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

/// Returns true if a range may be read after GroupLogs::wait() has reported `is_decided`. Entries
/// that are undecided, or that the disk does not accept, are missing from the page, and may hold an
/// acknowledged key that no other source has. Only a scan of sloppy keys tolerates that.
inline bool may_read_range(const ShardCore& core, const FetchRange& range, bool is_decided) {
  const auto& cluster = core.topology.cluster();
  const bool is_copied =
      TableId::kind_of(range.id) == IdKind::kBootstrap || cluster.key_migration.is_under_way();
  const bool is_sloppy = core.config.quorum.is_sloppy() &&
                         std::ranges::count(cluster.keyspaces, false, &Keyspace::sloppy) == 0;
  return (is_decided && core.storage.accepts_writes()) || (is_sloppy && !is_copied);
}

}  // namespace kindred::core
