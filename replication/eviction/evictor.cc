#include "replication/eviction/evictor.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace kindred::eviction {

namespace {

constexpr uint64_t kReportDelayUs = 10'000;
constexpr size_t kEvictionsMax = 2048;
/// How long the result of an answered request may take to reach the local replica.
constexpr uint64_t kArrivalUs = 50'000;

}  // namespace

Evictor::Evictor(core::ShardCore& core, coordinator::Coordinator& coordinator)
    : core_(core), coordinator_(coordinator) {
  coordinator_.set_internal_client(std::bind_front(&Evictor::on_reply, this));
}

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
  if (core_.topology.write_targets(partition).empty()) {
    return;
  }
  report_at_us_ = unreported_.empty() ? now.mono_us + kReportDelayUs : report_at_us_;
  unreported_.emplace_back(partition, use);
  if (unreported_.size() == kReportedUsesMax) {
    flush_uses();
  }
}

void Evictor::flush_uses() {
  std::ranges::stable_sort(
      unreported_, {}, [](const auto& one) { return std::pair(one.first, one.second.key_hash); });
  std::vector<KeyUse> uses;
  for (auto next = unreported_.begin(); next != unreported_.end(); uses.clear()) {
    const uint16_t partition = next->first;
    for (; next != unreported_.end() && next->first == partition; ++next) {
      const KeyUse& use = next->second;
      if (!uses.empty() && uses.back().key_hash == use.key_hash && uses.back().is_access() &&
          use.is_access()) {
        uses.back().amount += use.amount;
      } else {
        uses.push_back(use);
      }
    }
    for (const NodeId replica : core_.topology.write_targets(partition)) {
      core_.ports.send(replica, AccessReport{.partition = partition, .uses = uses});
    }
  }
  unreported_.clear();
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
  note_state(key, after, now_ms);
}

/// Handles a key that has changed, or whose eviction has ended without changing it.
void Evictor::note_state(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms) {
  if (const auto found = unchanged_.extract(key.hash); !found.empty()) {
    const auto eviction = evictions_.find(found.mapped());
    freeing_bytes_ -= eviction->second.victim.bytes;
    // The reply to the eviction is still needed, because it decides who reports the event.
    if (eviction->second.phase != Eviction::Phase::kEvicting) {
      evictions_.erase(eviction);
    }
  }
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
  uint64_t freeing_bytes = others.freeing_bytes + freeing_bytes_;
  while (victims_->refill(now)) {
    if (freeing_bytes * replicas >= excess_bytes || is_full() ||
        victims_->rank() > others.next_rank) {
      return true;
    }
    if (std::optional<Candidate> victim = victims_->pop(now)) {
      freeing_bytes += victim->bytes;
      start(std::move(*victim), now);
    }
  }
  return candidates_->all().empty() && !candidates_->is_complete();
}

bool Evictor::is_full() const {
  return evictions_.size() >= std::min<size_t>(kEvictionsMax, core_.config.operations_max / 4 + 1);
}

void Evictor::start(Candidate victim, Now now) {
  const ClientToken token = ++last_token_;
  if (!unchanged_.try_emplace(victim.hash, token).second) {
    return;  // The scan has found a key that is already being evicted.
  }
  freeing_bytes_ += victim.bytes;
  Operation eviction;
  eviction.kind = OpKind::kModify;
  eviction.modification = Modification::kEvict;
  eviction.flags = victim.is_string ? op_flag::kMergeable : OpFlags{0};
  eviction.expected_digest = victim.digest;
  evictions_[token].victim = std::move(victim);
  submit(token, std::move(eviction), now);
}

void Evictor::submit(ClientToken token, Operation operation, Now now) {
  // The key is copied, because an immediate reply would destroy the victim.
  const KeyHolder key(evictions_.at(token).victim.key());
  operation.key = core_.topology.with_partition(key.ref());
  coordinator_.submit({.client = token, .is_internal = true}, operation, now);
}

/// The coordinator is on the stack, so the next step is left to poll().
void Evictor::on_reply(ClientToken token, const Outcome& outcome) {
  const auto found = evictions_.find(token);
  if (found == evictions_.end()) {
    return;
  }
  auto& [victim, phase] = found->second;
  const bool is_evicted = outcome.code == OutcomeCode::kOk && outcome.applied;
  if (phase == Eviction::Phase::kEvicting && core_.notifications.wants_evicted &&
      (is_evicted || outcome.code == OutcomeCode::kNoQuorumWrite)) {
    core_.notifications.evicted.push_back({victim.name, is_evicted});
  }
  if (const auto same = unchanged_.find(victim.hash);
      same == unchanged_.end() || same->second != token) {
    evictions_.erase(found);
    return;
  }
  phase =
      phase == Eviction::Phase::kEvicting ? Eviction::Phase::kAnswered : Eviction::Phase::kRepaired;
  due_.emplace_back(polled_us_ + kArrivalUs + core_.topology.farthest_us(), token);
}

void Evictor::advance(ClientToken token, Eviction& eviction, Now now) {
  const KeyHolder key(core_.topology.with_partition(eviction.victim.key()));
  if (eviction.phase == Eviction::Phase::kAnswered) {
    eviction.phase = Eviction::Phase::kRepairing;
    Operation read;  // A read repairs the replicas that it finds outdated.
    read.flags = op_flag::kWithoutValues;
    read.quorum.r = std::max<uint8_t>(core_.topology.replicas_up(key.partition()), 1);
    read.quorum.is_global = true;
    return submit(token, std::move(read), now);
  }
  eviction.phase = Eviction::Phase::kLoading;
  const auto then = [this, token](bool ok, const KeyRef& loaded, const core::LocalKeyState& held,
                                  Now later) {
    if (!evictions_.contains(token)) {
      return;
    }
    if (!ok) {
      due_.emplace_back(later.mono_us + kArrivalUs, token);
      return;
    }
    note_state(loaded, held.stats(), later.cluster_ms);
  };
  core_.loads.load_one(key.ref(), now, then);
}

MemoryStatus Evictor::poll(const MemoryStatus& others, Now now) {
  const core::ShardConfig& config = core_.config;
  core_.now_ms = now.cluster_ms;
  polled_us_ = now.mono_us;
  if (now.mono_us >= report_at_us_) {
    flush_uses();
  }
  while (!due_.empty() && due_.front().first <= now.mono_us) {
    const ClientToken token = due_.front().second;
    due_.pop_front();
    if (const auto found = evictions_.find(token); found != evictions_.end()) {
      advance(token, found->second, now);
    }
  }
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
    status.can_evict = evict(excess_bytes, others, now) || !evictions_.empty();
    status.next_rank = is_full() ? kNoRank : victims_->rank();
  }
  status.freeing_bytes = freeing_bytes_;
  return status;
}

}  // namespace kindred::eviction
