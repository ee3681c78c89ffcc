#include "replication/eviction/candidates.h"

#include <algorithm>
#include <utility>

namespace kindred::eviction {

namespace {

constexpr uint32_t kScanPageEntriesMax = 512;
constexpr int64_t kKeysWantedMax = 65'536;

size_t indexed_bytes(const Candidate& candidate) {
  constexpr size_t kPositionBytes = 40;
  return sizeof(Candidate) + kPositionBytes + candidate.name.size();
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

}  // namespace kindred::eviction
