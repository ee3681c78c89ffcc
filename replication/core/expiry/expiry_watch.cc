#include "replication/core/expiry/expiry_watch.h"

#include <algorithm>
#include <utility>

#include "replication/keyspace/key_groups.h"

namespace kindred::core {

namespace {

constexpr size_t kKeysPerPollMax = 8192;
constexpr uint64_t kBehindMsMax = 1000;

}  // namespace

void ExpiryWatch::set_enabled(bool is_on, Now now) {
  if (is_on == core_.expiries.is_on()) {
    return;
  }
  core_.expiries.set_enabled(is_on);
  partitions_.clear();
  next_from_.reset();
  scanner_.cancel();
  if (is_on) {
    begin_search({now.cluster_ms - kGraceMs, 0}, now);
  }
}

void ExpiryWatch::on_flush(DatabaseSet databases, Now now) {
  if (core_.expiries.is_on()) {
    core_.expiries.drop(databases);
    // Schedule a scan to re-index the keys that survived the flush because they were written after
    // it.
    next_from_ = next_from_.value_or(ExpiryIndex::Moment(now.cluster_ms - 2 * kGraceMs, 0));
  }
}

void ExpiryWatch::begin_search(ExpiryIndex::Moment from, Now now) {
  from_ = from;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
    bool may_have_any = replica.sweep.has_value() || !replica.is_counted;
    replica.count.for_each([&](DatabaseId, LiveCount& count) {
      may_have_any |= count.expiring(now.cluster_ms) != 0 || count.expired(now.cluster_ms) != 0;
    });
    if (replica.state != ReplicaState::kNone && may_have_any) {
      partitions_.push_back(static_cast<uint16_t>(p));
    }
  }
  start_partition();
  core_.expiries.end_page();
  read(now);
}

void ExpiryWatch::poll(Now now) {
  ExpiryIndex& index = core_.expiries;
  const uint64_t grace_ms = kGraceMs + 2 * core_.topology.farthest_us() / 1000;
  report(index.take_dead(now.cluster_ms - grace_ms, kKeysPerPollMax));
  if (const auto horizon = index.horizon(); horizon && partitions_.empty() && index.has_room()) {
    index.lift_horizon();
    next_from_ = std::min(*horizon, next_from_.value_or(*horizon));
  }
  if (partitions_.empty() && next_from_) {
    begin_search(*std::exchange(next_from_, std::nullopt), now);
  }
  if (!partitions_.empty() &&
      now.cluster_ms > std::max(from_.first, reported_lag_ms_) + kBehindMsMax) {
    reported_lag_ms_ = now.cluster_ms;
    core_.notifications.misses_expired = true;
  }
  read(now);
}

void ExpiryWatch::start_partition() {
  if (!partitions_.empty()) {
    scanner_.start(core_, partitions_.back());
  }
}

void ExpiryWatch::read(Now now) {
  if (!partitions_.empty() && scanner_.read({.work = entropy::BackgroundWork::kSweeps}, now,
                                            std::bind_front(&ExpiryWatch::on_page, this))) {
    core_.expiries.begin_page();
  }
}

void ExpiryWatch::on_page(const ScannedPage& page, Now now) {
  const bool has_ended = scanner_.visit(page, [this](const VisitedKey& key) {
    const KeyStats stats = key_stats(key.state);
    if (stats.live && ExpiryIndex::Moment(stats.expiry_time_ms, key.entry.key.hash) >= from_) {
      core_.expiries.add_found(key.entry.key, stats.expiry_time_ms);
    }
    return true;
  });
  core_.expiries.end_page();
  if (has_ended) {
    partitions_.pop_back();
    start_partition();
  }
  if (page.ok) {  // Otherwise the next call to poll() retries the page.
    read(now);
  }
}

void ExpiryWatch::report_replaced() {
  report(std::exchange(core_.expiries.replaced(), {}));
}

/// Queues expiry notifications. One replica alone may have missed a PERSIST, so each notification
/// says how many replicas must report the expiry: enough to overlap every write quorum, or all that
/// are up if there are fewer.
void ExpiryWatch::report(std::vector<ExpiryIndex::Entry> dead) {
  if (dead.empty()) {
    return;
  }
  const membership::ClusterConfig& cluster = core_.topology.cluster();
  const KeyGroups groups = cluster.key_groups();
  for (ExpiryIndex::Entry& entry : dead) {
    const SlotIndex slot = key_slot(entry.key);
    const auto partition = static_cast<uint16_t>(core_.topology.partitions().of(entry.key, slot));
    const bool is_left_behind = slot != groups.slot_of(database_of(entry.key), key_name(entry.key));
    if (is_left_behind || !cluster.holds(partition, core_.self)) {
      continue;
    }
    QuorumDefaults configured = core_.topology.quorum_of(core_.topology.keyspace_of(entry.key));
    configured.write = smallest_quorum(cluster, partition, configured.write, configured.scope);
    const ResolvedQuorum quorum = resolve_quorum(
        QuorumSpec{}, configured, static_cast<uint8_t>(cluster.replicas_for_quorum(partition)),
        core_.topology.replica_count_of(partition));
    const uint8_t needed = std::min(quorum.overlapping_read, core_.topology.replicas_up(partition));
    core_.notifications.expired.push_back({std::move(entry.key), entry.expiry_time_ms, needed});
  }
}

}  // namespace kindred::core
