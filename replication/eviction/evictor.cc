#include "replication/eviction/evictor.h"

#include <algorithm>
#include <utility>

namespace kindred::eviction {

Evictor::Evictor(core::ShardCore& core, coordinator::Coordinator& coordinator)
    : core_(core),
      reporter_(core),
      evictions_(core, coordinator, std::bind_front(&Evictor::note_candidate, this)) {}

void Evictor::reconfigure() {
  if (!core_.topology.has_cluster()) {
    return;
  }
  const CacheSettings& settings = core_.config.cache;
  const membership::ClusterConfig& cluster = core_.topology.cluster();
  Rules rules{settings.evicts(),   settings.is_volatile(), core_.replicas.size(),
              cluster.flush_stamp, cluster.keyspaces,      cluster.key_migration};
  if (rules != rules_) {
    victims_.reset();
    candidates_.reset();
  }
  const bool is_emptied =
      rules.flush_stamp != rules_.flush_stamp && core_.replicas.live_data(core_.now_ms).keys == 0;
  rules_ = std::move(rules);
  if (!settings.tracks_accesses()) {
    accesses_.reset();
  } else if (!accesses_ || is_emptied) {
    accesses_.emplace(settings, core_.ports.random());
  }
  if (rules_.evicts && !candidates_) {
    victims_.emplace(core_, *accesses_, candidates_.emplace(core_));
  }
  core_.store.set_observer(accesses_ ? this : nullptr);
}

void Evictor::note_use(uint16_t partition, const KeyUse& use, Now now) {
  if (!accesses_ || partition >= core_.replicas.size()) {
    return;
  }
  if (core_.replicas.at(partition).is_assigned()) {
    accesses_->record(use, now.cluster_ms);
  }
  reporter_.add(partition, use, now);
}

void Evictor::on_report(const AccessReport& report, Now now) {
  if (accesses_) {
    for (const KeyUse& use : report.uses) {
      accesses_->record(use, now.cluster_ms);
    }
  }
}

void Evictor::on_key_changed(const KeyRef& key, const core::KeyStats& before,
                             const core::KeyStats& after, uint64_t now_ms) {
  if (before.digest == after.digest) {
    return;
  }
  if (before.live && !after.live) {
    accesses_->forget(key.hash);
  }
  core_.metrics.evicted_keys += before.live && after.evicted_up_to > before.evicted_up_to ? 1 : 0;
  evictions_.on_key_changed(key.hash);
  note_candidate(key, after, now_ms);
}

void Evictor::note_candidate(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms) {
  if (candidates_) {
    candidates_->note(key, stats, now_ms);
  }
}

KeyUsage Evictor::usage_of(const KeyRef& key, uint64_t written_ms, uint64_t now_ms) const {
  return accesses_->usage_of(key.hash, written_ms, now_ms);
}

/// Evicts keys for as long as no other shard has colder ones. The other replicas usually have the
/// same excess, so the node has only its share of it in flight. Returns false if there is no
/// victim.
bool Evictor::evict(uint64_t excess_bytes, const MemoryStatus& others, Now now) {
  const uint64_t replicas = std::max<uint8_t>(core_.topology.default_replica_count(), 1);
  uint64_t freeing_bytes = others.freeing_bytes + evictions_.freeing_bytes();
  while (victims_->refill(now)) {
    if (freeing_bytes * replicas >= excess_bytes || evictions_.is_full() ||
        victims_->rank() > others.next_rank) {
      return true;
    }
    if (std::optional<Candidate> victim = victims_->pop(now)) {
      freeing_bytes += victim->bytes;
      evictions_.start(std::move(*victim), now);
    }
  }
  return candidates_->all().empty() && !candidates_->is_complete();
}

MemoryStatus Evictor::poll(const MemoryStatus& others, Now now) {
  const core::ShardConfig& config = core_.config;
  core_.now_ms = now.cluster_ms;
  reporter_.poll(now);
  evictions_.poll(now);
  const core::LiveData live = core_.replicas.live_data(now.cluster_ms);
  MemoryStatus status{.live_bytes = live.bytes};
  if (accesses_) {
    accesses_->reserve(live.keys, config.eviction_bytes_max / config.shard_count);
  }
  // A node that cannot store tombstones would never see its evictions take effect.
  if (!candidates_ || core_.draining || !core_.storage.accepts_writes()) {
    return status;
  }
  candidates_->scan(now);
  status.can_evict = true;
  if (!candidates_->is_filling() && core_.knows_time) {
    // Victims are chosen even within the limit, so that the other shards know their rank.
    const uint64_t excess_bytes = excess_of(live.bytes + others.live_bytes);
    status.can_evict = evict(excess_bytes, others, now) || !evictions_.is_idle();
    status.next_rank = evictions_.is_full() ? kNoRank : victims_->rank();
  }
  status.freeing_bytes = evictions_.freeing_bytes();
  return status;
}

}  // namespace kindred::eviction
