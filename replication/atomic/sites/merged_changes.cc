#include "replication/atomic/sites/merged_changes.h"

#include "replication/atomic/sites/change_counter.h"

namespace kindred::atomic {

bool MergedChanges::includes(std::span<const ChangeSummary> summaries, uint64_t key_hash, Now now) {
  bool has_all = !summaries.empty();
  for (const ChangeSummary& summary : summaries) {
    if (summary.node == context_.core.self) {
      continue;
    }
    if (!context_.core.topology.cluster().holds(partition_, summary.node)) {
      return false;
    }
    Peer& peer = peers_[summary.node];
    if (peer.actor != summary.actor ||
        !ChangeCounter::is_unchanged_since(summary, key_hash, peer.count)) {
      has_all = false;
      merge(summary, peer, now);
    }
  }
  return has_all;
}

void MergedChanges::merge(const ChangeSummary& summary, Peer& peer, Now now) {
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
  context_.exchange(partition_, summary.node, now, guard_(then));
}

}  // namespace kindred::atomic
