#include "replication/eviction/candidates.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"

namespace kindred::eviction {

namespace {

constexpr uint32_t kScanPageEntriesMax = 512;
constexpr int64_t kKeysWantedMax = 65'536;

size_t indexed_bytes(const Candidate& candidate) {
  constexpr size_t kPositionBytes = 40;
  return sizeof(Candidate) + kPositionBytes + candidate.name.size();
}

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

Candidates::Candidates(core::ShardCore& core)
    : core_(core), random_(core.ports.random()), layout_(KeyCodec{}, core.topology.cluster()) {}

/// A key that is being migrated has two locations, and evicting one could expose the other.
bool Candidates::qualifies(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms) const {
  const bool has_suitable_ttl =
      stats.expiry_time_ms == 0 ? !core_.config.cache.is_volatile() : stats.expiry_time_ms > now_ms;
  return stats.live && has_suitable_ttl &&
         is_evictable(core_.topology.cluster().keyspaces, key.key) &&
         !layout_.moves(database_of(key.key), key_name(key.key));
}

const Candidate* Candidates::find(uint64_t key_hash) const {
  const auto found = positions_.find(key_hash);
  return found == positions_.end() ? nullptr : &entries_[found->second];
}

void Candidates::note(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms) {
  if (!qualifies(key, stats, now_ms)) {
    erase(key.hash);
  } else if (bytes_ < bytes_max() || positions_.contains(key.hash)) {
    put(key, stats, now_ms);
  } else {
    has_omitted_ = true;
  }
}

void Candidates::put(const KeyRef& key, const core::KeyStats& stats, uint64_t written_ms) {
  const auto [position, is_new] = positions_.try_emplace(key.hash, entries_.size());
  Candidate& entry = is_new ? entries_.emplace_back() : entries_[position->second];
  bytes_ -= is_new ? 0 : indexed_bytes(entry);
  entry.name = key.key;
  entry.hash = key.hash;
  entry.digest = stats.digest;
  entry.bytes = core::live_bytes_of(key.key, stats);
  entry.expiry_time_ms = stats.expiry_time_ms;
  entry.written_ms = written_ms;
  entry.slot = key.slot;
  entry.partition = key.partition;
  entry.is_string = stats.size.type == kTypeString && stats.file == 0;
  bytes_ += indexed_bytes(entry);
}

void Candidates::erase(uint64_t key_hash) {
  const auto found = positions_.find(key_hash);
  if (found == positions_.end()) {
    return;
  }
  positions_.at(entries_.back().hash) = found->second;
  std::swap(entries_[found->second], entries_.back());
  bytes_ -= indexed_bytes(entries_.back());
  entries_.pop_back();
  positions_.erase(found);
}

Candidate Candidates::take(uint64_t key_hash) {
  Candidate taken = entries_[positions_.at(key_hash)];
  erase(key_hash);
  keys_wanted_ = std::min(keys_wanted_ + core_.config.cache.samples, kKeysWantedMax);
  return taken;
}

void Candidates::want_more() {
  keys_wanted_ = std::max<int64_t>(keys_wanted_, 1);
}

void Candidates::begin_pass(Now now) {
  has_omitted_ = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
    bool may_have_any = replica.sweep.has_value() || !replica.is_counted;
    replica.count.for_each([&](DatabaseId, core::LiveCount& count) {
      may_have_any |= (core_.config.cache.is_volatile() ? count.expiring(now.cluster_ms)
                                                        : count.live(now.cluster_ms)) != 0;
    });
    if (replica.state != core::ReplicaState::kNone && may_have_any) {
      // The order is random, so that replicas do not all examine the same keys at once.
      unscanned_.push_back(static_cast<uint16_t>(p));
      std::swap(unscanned_.back(), unscanned_[random_.below(unscanned_.size())]);
    }
  }
  start_partition();
}

void Candidates::start_partition() {
  if (!unscanned_.empty()) {
    scanner_.start(core_, unscanned_.back());
  }
}

/// Writers may be waiting for evictions, so the background budget does not limit this scan.
void Candidates::scan(Now now) {
  const bool needs_keys = is_filling_ || keys_wanted_ > 0 || bytes_ < bytes_max() / 2;
  if (scanner_.is_reading() || !needs_keys) {
    return;
  }
  if (unscanned_.empty() && has_omitted_) {
    begin_pass(now);
  }
  if (unscanned_.empty()) {
    is_filling_ = false;
    return;
  }
  scanner_.read({.entries_max = kScanPageEntriesMax}, now,
                std::bind_front(&Candidates::on_page, this));
}

/// The record may be outdated by now. That is harmless, because an eviction names its version.
void Candidates::add_scanned(const core::VisitedKey& key, Now now) {
  const RangeEntry& entry = key.entry;
  const core::KeyStats stats = key.stats();
  if (!qualifies(entry.key, stats, now.cluster_ms)) {
    return;
  }
  keys_wanted_ = std::max(keys_wanted_ - 1, -int64_t{kScanPageEntriesMax});
  if (positions_.contains(entry.key.hash)) {
    return;
  }
  while (bytes_ >= bytes_max() && !entries_.empty()) {
    erase(entries_[random_.below(entries_.size())].hash);
    has_omitted_ = true;
    is_filling_ = false;
  }
  put(entry.key, stats, stamp_unix_ms(key.state.highest_stamp()));
}

void Candidates::on_page(const core::ScannedPage& page, Now now) {
  const bool has_ended = scanner_.visit(page, [&](const core::VisitedKey& key) {
    add_scanned(key, now);
    return true;
  });
  if (has_ended) {
    unscanned_.pop_back();
    start_partition();
  }
  if (page.ok) {  // Otherwise the next call to scan() retries the page.
    scan(now);
  }
}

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
