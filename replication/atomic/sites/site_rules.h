#pragma once

#include <algorithm>

#include "replication/core/shard_core.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Returns true if sites acknowledge writes of the key without involving its leader.
inline bool has_local_quorums(const core::Topology& topology, const KeyRef& key) {
  return topology.sites().has_remote() &&
         topology.quorum_of(topology.keyspace_of(key.key)).scope == QuorumScope::kLocal;
}

/// Returns the view's entry for the key, or null.
inline const KeyVersion* find_version(const SiteView& view, const KeyRef& key) {
  const auto hash_of = [](const KeyVersion& version) { return version.key.hash(); };
  for (auto one = std::ranges::lower_bound(view.keys, key.hash, {}, hash_of);
       one != view.keys.end() && one->key.hash() == key.hash; ++one) {
    if (one->key.ref().key == key.key) {
      return &*one;
    }
  }
  return nullptr;
}

/// Puts the view's keys in the order that find_version() needs.
inline void sort_versions(SiteView* view) {
  std::ranges::sort(view->keys, {}, [](const KeyVersion& version) { return version.key.hash(); });
}

/// Returns true if a wait for other replicas has timed out. Busy nodes and the transfer of large
/// keys extend the timeout.
inline bool is_overdue(const core::ShardCore& core, uint16_t partition, uint64_t began_us,
                       Now now) {
  const uint64_t large_us = std::min(core.large.progress_us(LargeRecordPorts::kAnyKey),
                                     began_us + timing::kExtensionUsMax);
  return now.mono_us > std::max(core.peers.timeout_start_us(partition, began_us), large_us) +
                           core.topology.request_timeout_us();
}

}  // namespace kindred::atomic
