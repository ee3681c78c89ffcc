#include "replication/eviction/victim_queue.h"

#include <algorithm>
#include <tuple>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"

namespace kindred::eviction {

namespace {

constexpr size_t kCandidatesPerVictim = 32;  // At most about 3 % of the keys are chosen at once.
constexpr size_t kSampleMin = 256;
constexpr size_t kSampleMax = 16'384;
constexpr uint64_t kVictimsLifetimeUs = 1'000'000;
constexpr uint64_t kEmptySampleRetryUs = 20'000;

bool reaches_all_sites(const core::Topology& topology, uint16_t partition) {
  const auto owners = topology.owners(partition);
  return std::ranges::all_of(owners, [&](NodeId owner) {
    return std::ranges::any_of(owners, [&](NodeId other) {
      return topology.sites().of(other) == topology.sites().of(owner) && topology.is_up(other);
    });
  });
}

bool has_write_quorum(const core::Topology& topology, const KeyRef& key) {
  const core::QuorumDefaults quorum = topology.quorum_of(topology.keyspace_of(key.key));
  const auto& replicas = topology.group(key.partition, topology.scope_of(key)).serving;
  return replicas.up == replicas.size || quorum.is_sloppy() ||
         replicas.up >= quorum_size(quorum.write, replicas.size);
}

}  // namespace

/// A collection is not evicted while unreachable nodes may be adding to it. Only their additions
/// would survive, so their clients would see a part of the collection.
bool VictimQueue::is_available(const Candidate& candidate) const {
  if (!core_.replicas.at(candidate.partition).is_assigned() ||
      !has_write_quorum(core_.topology, candidate.key())) {
    return false;  // Evictions that are bound to fail would hold up the others.
  }
  return candidate.is_string || (atomic::is_majority_up(core_, candidate.partition) &&
                                 (!atomic::has_local_quorums(core_.topology, candidate.key()) ||
                                  reaches_all_sites(core_.topology, candidate.partition)));
}

Rank VictimQueue::rank_of(const Candidate& candidate, uint64_t now_ms) const {
  switch (core_.config.cache.policy) {
    case EvictionPolicy::kVolatileTtl:
      return candidate.expiry_time_ms;
    case EvictionPolicy::kVolatileLrm:
    case EvictionPolicy::kAllkeysLrm:
      return candidate.written_ms;
    case EvictionPolicy::kVolatileRandom:
    case EvictionPolicy::kAllkeysRandom:
      return ring_detail::mix(salt_, candidate.hash);
    default:
      return accesses_.rank_of(accesses_.usage_of(candidate.hash, candidate.written_ms, now_ms));
  }
}

/// Queues one random candidate from each of `count` equal parts of the index. Expired keys no
/// longer count towards the limit, so they are dropped from the index instead.
void VictimQueue::sample(size_t count, Now now) {
  const auto& all = candidates_.all();
  std::vector<uint64_t> expired;
  for (size_t part = 0; part < count; ++part) {
    const size_t first = part * all.size() / count;
    const size_t end = (part + 1) * all.size() / count;
    const Candidate& candidate = all[first + random_.below(end - first)];
    if (candidate.is_expired(now.cluster_ms)) {
      expired.push_back(candidate.hash);
    } else if (is_available(candidate)) {
      queue_.push_back({rank_of(candidate, now.cluster_ms), candidate.hash, candidate.partition});
    }
  }
  for (const uint64_t key_hash : expired) {
    candidates_.erase(key_hash);
  }
  if (queue_.empty() && expired.empty() && count != 0) {
    retry_at_us_ = now.mono_us + kEmptySampleRetryUs;
    candidates_.want_more();
  }
}

bool VictimQueue::refill(Now now) {
  if (!queue_.empty() && now.mono_us < stale_at_us_ && candidates_.all().size() <= stale_at_size_) {
    return true;
  }
  queue_.clear();
  salt_ = random_.next();
  // Redis also keeps the runners-up of earlier samples. A larger sample makes up for that.
  const size_t per_victim = 2 * size_t{std::max(core_.config.cache.samples, 1U)};
  const size_t wanted = candidates_.all().size() / kCandidatesPerVictim;
  const size_t count = std::clamp(wanted * per_victim, kSampleMin, kSampleMax);
  while (queue_.empty()) {
    if (candidates_.all().empty() || now.mono_us < retry_at_us_) {
      return false;
    }
    sample(std::min(count, candidates_.all().size()), now);
  }
  const size_t kept = std::max<size_t>(std::min(wanted, queue_.size() / per_victim), 1);
  std::ranges::nth_element(queue_, queue_.begin() + static_cast<ptrdiff_t>(kept - 1), {},
                           [](const Victim& one) { return std::pair(one.rank, one.key_hash); });
  queue_.resize(kept);
  // Random ranks cannot be compared between shards, so the shard with the most keys goes first.
  rank_ = core_.config.cache.is_random() ? kNoRank - candidates_.all().size() : queue_.back().rank;
  std::ranges::sort(queue_, std::greater(), [this](const Victim& one) {
    return std::tuple(ring_detail::mix(salt_ + one.partition), one.rank, one.key_hash);
  });
  stale_at_us_ = now.mono_us + kVictimsLifetimeUs;
  stale_at_size_ = candidates_.all().size() * 9 / 8;
  return true;
}

std::optional<Candidate> VictimQueue::pop(Now now) {
  while (!queue_.empty()) {
    const Victim victim = queue_.back();
    queue_.pop_back();
    const Candidate* candidate = candidates_.find(victim.key_hash);
    if (candidate != nullptr && !candidate->is_expired(now.cluster_ms) &&
        is_available(*candidate) && rank_of(*candidate, now.cluster_ms) <= victim.rank) {
      return candidates_.take(victim.key_hash);
    }
  }
  return std::nullopt;
}

}  // namespace kindred::eviction
