#include "replication/atomic/sites/merged_changes.h"

#include "replication/atomic/sites/change_counter.h"

namespace kindred::atomic {

bool MergedChanges::includes(std::span<const ChangeSummary> summaries, const KeyRef& key, Now now) {
  bool has_all = !summaries.empty();
  for (const ChangeSummary& summary : summaries) {
    if (summary.node == context_.core.self) {
      continue;
    }
    if (!context_.core.topology.cluster().holds(key.partition, summary.node)) {
      return false;
    }
    Peer& peer = peers_[{key.partition, summary.node}];
    if (peer.actor != summary.actor ||
        !ChangeCounter::is_unchanged_since(summary, key.hash, peer.count)) {
      has_all = false;
      merge(key.partition, summary, peer, now);
    }
  }
  return has_all;
}

void MergedChanges::merge(uint16_t partition, const ChangeSummary& summary, Peer& peer, Now now) {
  constexpr uint64_t kIntervalUs = 1'000'000;
  if (peer.is_merging || now.mono_us < peer.merge_at_us) {
    return;
  }
  peer.is_merging = true;
  peer.merge_at_us = now.mono_us + kIntervalUs;
  const auto then = [&peer, actor = summary.actor, count = summary.count](bool ok) {
    peer.is_merging = false;
    if (ok) {
      peer.actor = actor;
      peer.count = count;
    }
  };
  context_.exchange(partition, summary.node, now, guard_(then));
}

}  // namespace kindred::atomic
