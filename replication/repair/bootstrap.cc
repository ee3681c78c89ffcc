#include "replication/repair/bootstrap.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/causal/bug_bank.h"
#include "replication/core/op_table.h"

namespace kindred {

namespace {

constexpr size_t kBootstrapsMax = 8;  // The limit on concurrent bootstraps.
constexpr uint32_t kFillPageEntriesMax = 256;
constexpr uint32_t kFillPageBytesMax = 1U << 20;
constexpr uint64_t kFillPageTimeoutUs = 5'000'000;
// The delay before retrying a source that was itself bootstrapping.
constexpr uint64_t kSourceRetryUs = 2'000'000;

}  // namespace

uint64_t ReplicaBootstrap::next_id() {
  return counted_id(core_.config.shard_index, IdKind::kBootstrap, ++counter_);
}

ReplicaBootstrap::PartitionBootstrap* ReplicaBootstrap::find(uint16_t partition) {
  auto place = bootstraps_.find(partition);
  return place == bootstraps_.end() ? nullptr : &place->second;
}

ReplicaBootstrap::PartitionBootstrap* ReplicaBootstrap::find(Origin origin) {
  PartitionBootstrap* fill = find(origin.partition);
  return fill != nullptr && fill->number == origin.fill ? fill : nullptr;
}

const ReplicaBootstrap::Progress* ReplicaBootstrap::progress(uint16_t partition) const {
  auto place = bootstraps_.find(partition);
  return place == bootstraps_.end() ? nullptr : &place->second.progress;
}

bool ReplicaBootstrap::needs_bootstrap(uint16_t partition) const {
  const LocalReplica& copy = core_.copies.at(partition);
  return copy.state == ReplicaState::kBootstrapping || copy.state == ReplicaState::kArriving ||
         copy.catches_up;
}

void ReplicaBootstrap::on_new_cluster() {
  pending_scan_ = true;
  for (auto fill = bootstraps_.begin(); fill != bootstraps_.end();) {
    if (!needs_bootstrap(fill->first)) {
      fill = bootstraps_.erase(fill);
      continue;
    }
    if (fill->second.epoch != core_.epoch(fill->first)) {
      forget_merged(fill->second);  // The partition may have different replicas now.
      fill->second.epoch = core_.epoch(fill->first);
      rewind(fill->second);
    }
    ++fill;
  }
}

/// Returns the sets of replicas to copy from. A moving partition has two: its old and its new
/// replicas. A replica that lost data needs enough sources from each set in which it acknowledged
/// writes. A newly added replica needs only the writes from before the move, which the old replicas
/// have.
std::vector<ReplicaBootstrap::List> ReplicaBootstrap::lists(uint16_t partition) const {
  const auto list = [this, partition](std::span<const NodeId> owners) {
    const bool is_member = std::find(owners.begin(), owners.end(), core_.self) != owners.end();
    return List{owners, bootstrap_sources_needed(
                            core_.quorum_of_any(),
                            static_cast<uint8_t>(core_.cluster().max_replicas_of(partition)),
                            static_cast<uint8_t>(owners.size()), is_member)};
  };
  const auto old_owners = core_.cluster().ring.owners(partition);
  const Move* move = core_.cluster().find_move(partition);
  if (move == nullptr) {
    return {list(old_owners)};
  }
  std::vector<List> result;
  if (move->phase == MovePhase::kReadOld || core_.cluster().ring.owns(partition, core_.self)) {
    result.push_back(list(old_owners));
  }
  const auto& new_replicas = move->new_replicas;
  if (core_.copies.at(partition).state == ReplicaState::kBootstrapping &&
      std::find(new_replicas.begin(), new_replicas.end(), core_.self) != new_replicas.end()) {
    result.push_back(list(new_replicas));
  }
  return result;
}

void ReplicaBootstrap::forget_merged(PartitionBootstrap& fill) {
  fill.merged.clear();
  fill.merged_bootstrapping.clear();
  fill.log = {};
}

/// Returns whether enough sources have been merged. A bootstrapping source may have lost
/// acknowledged writes, so it counts only if all other replicas have been merged too.
bool ReplicaBootstrap::is_complete(uint16_t partition, const PartitionBootstrap& fill) const {
  const std::vector<List> wanted = lists(partition);
  return std::all_of(wanted.begin(), wanted.end(), [&](const List& list) {
    size_t complete_sources = 0;
    bool are_all = true;
    for (const NodeId node : list.owners) {
      const bool is_merged = fill.merged.contains(node);
      const bool is_merged_filling = fill.merged_bootstrapping.contains(node);
      complete_sources +=
          is_merged || (is_merged_filling && KINDRED_BUG(filling_source_vouches)) ? 1 : 0;
      are_all = are_all && (node == core_.self || is_merged || is_merged_filling);
    }
    return complete_sources >= list.needed || are_all;
  });
}

/// Returns the next live source in rotation that has not been merged, or 0. A source that was
/// bootstrapping is eligible again once `again_us` reaches its retry time.
NodeId ReplicaBootstrap::next_source(uint16_t partition, const PartitionBootstrap& fill,
                                     uint64_t again_us) const {
  NodeId first = 0;
  bool is_past_last = false;
  for (const List& list : lists(partition)) {
    for (NodeId node : list.owners) {
      const auto filling = fill.merged_bootstrapping.find(node);
      const bool is_told =
          fill.merged.contains(node) ||
          (filling != fill.merged_bootstrapping.end() && again_us < filling->second);
      const bool usable = node != core_.self && core_.is_up(node) && !is_told;
      if (usable && is_past_last) {
        return node;
      }
      first = usable && first == 0 ? node : first;
      is_past_last = is_past_last || node == fill.last_source;
    }
  }
  return first;
}

void ReplicaBootstrap::tick(Now now) {
  if (!core_.has_cluster() || !active()) {
    return;
  }
  if (pending_scan_ || core_.has_new_bootstrap) {
    start_pending_bootstraps(now);
  }
  std::vector<uint16_t> partitions;
  for (const auto& [partition, fill] : bootstraps_) {
    partitions.push_back(partition);
  }
  for (uint16_t partition : partitions) {
    PartitionBootstrap& fill = bootstraps_[partition];
    const LocalReplica& copy = core_.copies.at(partition);
    if (copy.empties_to != 0 || !copy.knows_round) {
      // Wait until the replica's outdated data is erased and it knows the latest tombstone cleanup
      // round.
      rewind(fill);
      continue;
    }
    if (fill.progress.source != 0 && fill.request != 0 &&
        now.mono_us > fill.asked_us + kFillPageTimeoutUs &&
        now.mono_us > core_.page_progress_us(fill.request, fill.asked_us) + kFillPageTimeoutUs) {
      rewind(fill);
    }
    if (fill.request == 0 && fill.stores_waiting == 0) {
      ask(partition, fill, now);
    }
  }
}

/// Starts pending bootstraps, up to the concurrency limit.
void ReplicaBootstrap::start_pending_bootstraps(Now now) {
  pending_scan_ = false;
  core_.has_new_bootstrap = false;
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!needs_bootstrap(partition) || find(partition) != nullptr) {
      continue;
    }
    if (bootstraps_.size() < kBootstrapsMax) {
      start(partition, now);
    } else {
      pending_scan_ = true;
    }
  }
}

void ReplicaBootstrap::start(uint16_t partition, Now) {
  PartitionBootstrap fill;
  fill.number = ++bootstraps_started_;
  fill.actor = core_.copies.at(partition).actor;
  fill.epoch = core_.epoch(partition);
  bootstraps_.emplace(partition, std::move(fill));
}

void ReplicaBootstrap::rewind(PartitionBootstrap& fill) {
  fill.progress.source = 0;
  fill.request = 0;
  fill.failed = false;
}

void ReplicaBootstrap::ask(uint16_t partition, PartitionBootstrap& fill, Now now) {
  if (fill.actor != core_.copies.at(partition).actor) {
    // The replica has lost data again, so the sources merged so far no longer count.
    forget_merged(fill);
    fill.clean = ~Round{0};
    rewind(fill);
    fill.actor = core_.copies.at(partition).actor;
  }
  // With sloppy quorums, an acknowledged write may be on fewer than W replicas, so copy from every
  // reachable replica.
  const bool wants_all = core_.config.quorum.is_sloppy &&
                         core_.copies.at(partition).state == ReplicaState::kBootstrapping &&
                         next_source(partition, fill, 0) != 0;
  if (is_complete(partition, fill) && !wants_all) {
    if (!core_.logs->has_reached(partition, fill.log, now)) {
      // Wait for the log to catch up. Otherwise this replica could help to elect a leader that
      // lacks committed entries.
      return;
    }
    LocalReplica& copy = core_.copies.at(partition);
    copy.state = ReplicaState::kBootstrapped;
    copy.catches_up = false;
    const bool has_merged = !fill.merged.empty() || !fill.merged_bootstrapping.empty();
    if (has_merged) {
      // The replica now has all of its sources' deletions, so it is as up to date with tombstone
      // cleanup as they are.
      copy.mark.clean = std::max(copy.mark.clean, fill.clean);
    }
    const bool has_lacked = std::exchange(copy.lacks_records, false);
    if ((has_merged || has_lacked) &&
        core_.save_mark(partition, copy.mark, 0) == StoreStatus::kFailed) {
      ++core_.metrics.storage_failures;
    }
    ++core_.metrics.filled_copies;
    bootstraps_.erase(partition);
    pending_scan_ = true;
    core_.ports.replicas_changed();
    return;
  }
  if (fill.progress.source == 0) {
    fill.progress.source = next_source(partition, fill, now.mono_us);
    fill.last_source = fill.progress.source;
    if (fill.progress.source == 0) {
      return;  // No source is available. The next tick tries again.
    }
    fill.place.seek_to_first(partition, core_.partitions());
    fill.is_source_bootstrapped = true;
  }
  if (!core_.budget.may_begin(BackgroundWork::kTransfers, now.mono_us)) {
    return;  // The next tick tries again.
  }
  FetchRange range = fill.place.range(partition, next_id());
  range.epoch = fill.epoch;
  range.entries_max = kFillPageEntriesMax;
  range.bytes_max = kFillPageBytesMax;
  fill.request = range.id;
  fill.asked_us = now.mono_us;
  core_.ports.send(fill.progress.source, range);
}

void ReplicaBootstrap::on_range_reply(NodeId from, const FetchRangeReply& reply, Now now) {
  PartitionBootstrap* fill = find(reply.partition);
  if (fill == nullptr || fill->request != reply.id || fill->progress.source != from) {
    return;
  }
  fill->request = 0;
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  core_.see_round(reply.partition, reply.rounds.committed);
  const LocalReplica& copy = core_.copies.at(reply.partition);
  // Reject a source that missed a tombstone cleanup round, unless it is empty and so cannot bring
  // deleted data back. An empty source may be a new replica that is itself waiting for this
  // bootstrap, so rejecting it could deadlock.
  const bool is_clean =
      reply.rounds.clean >= copy.mark.round || (reply.entries.empty() && reply.done);
  const bool usable =
      (reply.status == FetchStatus::kOk || reply.status == FetchStatus::kBootstrapping) &&
      copy.empties_to == 0 && is_clean;
  if (!usable) {
    return rewind(*fill);
  }
  fill->log = std::max(fill->log, reply.log);
  fill->is_source_bootstrapped = fill->is_source_bootstrapped && reply.status == FetchStatus::kOk;
  fill->page_clean = reply.rounds.clean;
  fill->clean = std::min(fill->clean, reply.rounds.clean);
  fill->page_is_last = reply.done;
  if (!reply.entries.empty()) {
    fill->place.seek_after(reply.entries.back().key);
  } else if (!reply.done) {
    return rewind(*fill);
  }
  ++fill->stores_waiting;  // The extra count keeps the page from completing during the loop.
  for (const RangeEntry& entry : reply.entries) {
    ++fill->progress.keys;
    const uint64_t bytes = entry.key.key.size() + entry.record.size();
    fill->progress.bytes += bytes;
    core_.budget.spend(BackgroundWork::kTransfers, BackgroundBudget::kBytesPerKey + bytes);
    merge_entry(reply.partition, *fill, entry, now);
  }
  --fill->stores_waiting;
  if (fill->stores_waiting == 0) {
    page_done(reply.partition, *fill, now);
  }
}

void ReplicaBootstrap::merge_entry(uint16_t partition, PartitionBootstrap& fill,
                                   const RangeEntry& entry, Now now) {
  if (entry.key.partition != partition) {
    fill.failed = true;
    return;
  }
  if (entry.is_omitted()) {
    return catch_up(fill, entry.key, now);
  }
  State held;
  const LoadStatus status = core_.load(entry.key, &held);
  if (status == LoadStatus::kLoaded) {
    return merge_into(partition, fill, entry.key, held, entry.record, now);
  }
  if (status != LoadStatus::kPending) {
    fill.failed = true;
    return;
  }
  const uint64_t id = next_id();
  WaitingLoad& load = loads_[id];
  load.origin = {partition, fill.number};
  load.key.assign(entry.key.key);
  load.ref = entry.key;
  load.ref.key = load.key;
  load.record = Value::kept(entry.record);
  ++fill.stores_waiting;
  core_.ports.load(load.ref, id);
}

void ReplicaBootstrap::catch_up(PartitionBootstrap& fill, const KeyRef& key, Now now) {
  ++fill.stores_waiting;
  const Origin origin{key.partition, fill.number};
  catch_ups_.pull(
      key, fill.progress.source, now, [this, origin](const CaughtUp& result, Now later) {
        core_.budget.spend(BackgroundWork::kTransfers, result.bytes);
        PartitionBootstrap* waited = find(origin);
        if (waited == nullptr) {
          return;
        }
        waited->progress.bytes += result.bytes;
        waited->failed = waited->failed || !result.ok;
        waited->is_source_bootstrapped = waited->is_source_bootstrapped && result.counts;
        if (--waited->stores_waiting == 0) {
          page_done(origin.partition, *waited, later);
        }
      });
}

void ReplicaBootstrap::merge_into(uint16_t, PartitionBootstrap& fill, const KeyRef& key,
                                  const State& held, std::string_view record, Now now) {
  State incoming;
  const LocalReplica& copy = core_.copies.at(key.partition);
  if (copy.empties_to != 0 || fill.page_clean < copy.mark.round) {
    // Tombstones were removed after this page was read, so it could bring deleted data back.
    fill.failed = true;
    return;
  }
  if (!core_.ports.decode(key, record, &incoming)) {
    ++core_.metrics.damaged_records_received;
    fill.failed = true;
    return;
  }
  core_.filter(key, incoming);
  core_.clock.observe(now.cluster_ms, incoming.highest_stamp());
  // Skip the key if nothing is new, unless the local state comes from a pending write, which may
  // still fail. Storing it again makes the bootstrap wait until it is durable.
  if (includes(held, incoming) &&
      (!core_.ports.is_storing(key) || KINDRED_BUG(fill_trusts_unstored))) {
    return;
  }
  const State merged = merge(held, incoming);
  const uint64_t id = next_id();
  const StoreStatus status =
      core_.commit_state(key, key_stats(held), merged, core_.config.durability, id, now);
  if (status == StoreStatus::kFailed) {
    fill.failed = true;
  } else if (status == StoreStatus::kPending) {
    stores_[id] = {key.partition, fill.number};
    ++fill.stores_waiting;
  }
}

void ReplicaBootstrap::on_stored(uint64_t id, bool ok, Now now) {
  auto place = stores_.find(id);
  if (place == stores_.end()) {
    return;
  }
  const Origin origin = place->second;
  stores_.erase(place);
  if (!ok) {
    core_.end_actor(origin.partition);
  }
  PartitionBootstrap* fill = find(origin);
  if (fill == nullptr) {
    return;
  }
  fill->failed = fill->failed || !ok;
  if (--fill->stores_waiting == 0) {
    page_done(origin.partition, *fill, now);
  }
}

void ReplicaBootstrap::on_loaded(uint64_t id, LoadStatus status, const State& state, Now now) {
  auto place = loads_.find(id);
  if (place == loads_.end()) {
    return;
  }
  const WaitingLoad load = std::move(place->second);
  loads_.erase(place);
  PartitionBootstrap* fill = find(load.origin);
  if (fill == nullptr) {
    return;
  }
  KeyRef key = load.ref;
  key.key = load.key;
  if (core_.settle_load(key, status) == LoadStatus::kLoaded) {
    State held = state;
    core_.filter(key, held);
    merge_into(load.origin.partition, *fill, key, held, load.record.bytes(), now);
  } else {
    fill->failed = true;
  }
  if (--fill->stores_waiting == 0) {
    page_done(load.origin.partition, *fill, now);
  }
}

/// Continues after all writes of a page have failed or reached the configured durability.
void ReplicaBootstrap::page_done(uint16_t partition, PartitionBootstrap& fill, Now now) {
  if (fill.failed) {
    return rewind(fill);  // The next tick tries again.
  }
  if (fill.page_is_last && fill.progress.source != 0) {
    if (fill.is_source_bootstrapped) {
      fill.merged.insert(fill.progress.source);
      fill.merged_bootstrapping.erase(fill.progress.source);
    } else {
      fill.merged_bootstrapping[fill.progress.source] = now.mono_us + kSourceRetryUs;
    }
    rewind(fill);
  }
  ask(partition, fill, now);
}

void ReplicaBootstrap::on_peer_down(NodeId peer) {
  for (auto& [partition, fill] : bootstraps_) {
    if (fill.progress.source == peer) {
      fill.request = 0;
      fill.progress.source = 0;
    }
  }
}

}  // namespace kindred
