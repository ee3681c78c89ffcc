#include "replication/sync/bootstrap.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/core/op_table.h"

namespace kindred::sync {

namespace {

constexpr size_t kBootstrapsMax = 8;  // The limit on concurrent bootstraps.
constexpr size_t kPullsMax = 32;  // The limit on paged collections that a bootstrap pulls at once.
constexpr uint32_t kBootstrapPageEntriesMax = 256;
constexpr uint32_t kBootstrapPageBytesMax = 1U << 20;
constexpr uint64_t kBootstrapPageTimeoutUs = 5'000'000;
// The delay before retrying a source that was itself bootstrapping.
constexpr uint64_t kSourceRetryUs = 2'000'000;
constexpr uint64_t kParkedUs = 500'000;

}  // namespace

uint64_t ReplicaBootstrap::next_id() {
  return core::counted_id(core_.config.shard_index, core::IdKind::kBootstrap, ++counter_);
}

ReplicaBootstrap::PartitionBootstrap* ReplicaBootstrap::find(uint16_t partition) {
  auto it = bootstraps_.find(partition);
  return it == bootstraps_.end() ? nullptr : &it->second;
}

ReplicaBootstrap::PartitionBootstrap* ReplicaBootstrap::find(Origin origin) {
  PartitionBootstrap* bootstrap = find(origin.partition);
  return bootstrap != nullptr && bootstrap->number == origin.bootstrap ? bootstrap : nullptr;
}

const ReplicaBootstrap::Progress* ReplicaBootstrap::progress(uint16_t partition) const {
  auto it = bootstraps_.find(partition);
  return it == bootstraps_.end() ? nullptr : &it->second.progress;
}

bool ReplicaBootstrap::needs_bootstrap(uint16_t partition) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return replica.state == core::ReplicaState::kBootstrapping ||
         replica.state == core::ReplicaState::kArriving || replica.catches_up;
}

void ReplicaBootstrap::on_new_cluster() {
  pending_scan_ = true;
  std::erase_if(bootstraps_, [this](const auto& entry) { return !needs_bootstrap(entry.first); });
  for (auto& [partition, bootstrap] : bootstraps_) {
    if (bootstrap.epoch != core_.topology.epoch(partition)) {
      forget_merged(bootstrap);  // The partition may have different replicas now.
      bootstrap.epoch = core_.topology.epoch(partition);
      rewind(bootstrap);
    }
  }
}

/// Returns true if this replica must have every write that a local quorum in `site` acknowledged.
/// That applies to its own site, and to one that is losing all its replicas, whose clients will
/// read from other sites.
bool ReplicaBootstrap::needs_writes_of(uint16_t partition, core::SiteId site) const {
  const core::Topology& topology = core_.topology;
  const bool has_local_quorums =
      core_.config.quorum.scope == QuorumScope::kLocal ||
      std::ranges::any_of(topology.cluster().keyspaces,
                          [](const Keyspace& one) { return one.scope == QuorumScope::kLocal; });
  const membership::Move* move = topology.cluster().find_move(partition);
  const auto is_there = [&](NodeId node) { return topology.sites().of(node) == site; };
  const bool is_leaving = move != nullptr && std::ranges::none_of(move->new_replicas, is_there);
  return has_local_quorums && (site == core::kLocalSite || is_leaving);
}

/// Adds the sources that overlap the global and the relevant local write quorums among `owners`.
void ReplicaBootstrap::add_source_sets(uint16_t partition, std::span<const NodeId> owners,
                                       std::vector<SourceSet>* sets) const {
  const core::Topology& topology = core_.topology;
  const auto add = [&](std::vector<NodeId> nodes, size_t replicas) {
    const uint8_t needed = core::bootstrap_sources_needed(
        topology.quorum_of_any(), static_cast<uint8_t>(replicas),
        static_cast<uint8_t>(nodes.size()), std::ranges::count(nodes, core_.self) != 0);
    sets->push_back({std::move(nodes), needed});
  };
  const size_t factor = topology.cluster().max_replicas_of(partition);
  add({owners.begin(), owners.end()}, factor);
  // A removed replica may have been part of the quorums of any site.
  const size_t removed = factor - std::min(factor, owners.size());
  const auto site_count = static_cast<core::SiteId>(topology.sites().count());
  for (core::SiteId site = 0; site < site_count; ++site) {
    std::vector<NodeId> there(owners.begin(), owners.end());
    std::erase_if(there, [&](NodeId node) { return topology.sites().of(node) != site; });
    if (!there.empty() && there.size() < owners.size() && needs_writes_of(partition, site)) {
      add(there, there.size() + removed);
    }
  }
}

/// If the partition is arriving in a site that had no replica of it, only the site's first new
/// replica copies it across the WAN. Returns that replica if this one should copy from it, or 0.
NodeId ReplicaBootstrap::site_source(uint16_t partition) const {
  const core::Topology& topology = core_.topology;
  const auto is_local = [&](NodeId node) { return topology.sites().is_local(node); };
  const membership::Move* move = topology.cluster().find_move(partition);
  if (move == nullptr || !topology.sites().has_remote() ||
      core_.replicas.at(partition).state != core::ReplicaState::kArriving ||
      std::ranges::any_of(topology.cluster().ring.owners(partition), is_local)) {
    return 0;
  }
  const auto first = std::ranges::find_if(
      move->new_replicas, [&](NodeId node) { return is_local(node) && topology.is_up(node); });
  return first == move->new_replicas.end() || *first == core_.self ? 0 : *first;
}

/// Returns the sets of replicas to copy from. A moving partition has two: its old and its new
/// replicas. A replica that lost data needs enough sources from each set in which it acknowledged
/// writes. A newly added replica needs only the writes from before the move, which the old replicas
/// have.
std::vector<ReplicaBootstrap::SourceSet> ReplicaBootstrap::source_sets(uint16_t partition) const {
  const auto old_owners = core_.topology.cluster().ring.owners(partition);
  const membership::Move* move = core_.topology.cluster().find_move(partition);
  std::vector<SourceSet> result;
  if (move == nullptr || move->phase == membership::MovePhase::kReadOld ||
      core_.topology.cluster().ring.owns(partition, core_.self)) {
    add_source_sets(partition, old_owners, &result);
  }
  if (move != nullptr && core_.replicas.at(partition).state == core::ReplicaState::kBootstrapping &&
      std::ranges::count(move->new_replicas, core_.self) != 0) {
    add_source_sets(partition, move->new_replicas, &result);
  }
  return result;
}

void ReplicaBootstrap::forget_merged(PartitionBootstrap& bootstrap) {
  bootstrap.merged.clear();
  bootstrap.merged_bootstrapping.clear();
  bootstrap.log = {};
}

/// Returns whether enough sources have been merged. A bootstrapping source may have lost
/// acknowledged writes, so it counts only if all other replicas have been merged too.
bool ReplicaBootstrap::has_enough(const SourceSet& sources,
                                  const PartitionBootstrap& bootstrap) const {
  size_t complete_sources = 0;
  bool are_all = true;
  for (const NodeId node : sources.owners) {
    const bool is_merged = bootstrap.merged.contains(node);
    const bool is_merged_incomplete = bootstrap.merged_bootstrapping.contains(node);
    complete_sources += is_merged ? 1 : 0;
    are_all = are_all && (node == core_.self || is_merged || is_merged_incomplete);
  }
  return complete_sources >= sources.needed || are_all;
}

bool ReplicaBootstrap::is_complete(uint16_t partition, const PartitionBootstrap& bootstrap) const {
  // A fully bootstrapped site_source() has merged all the sources that this replica would need.
  return bootstrap.merged.contains(site_source(partition)) ||
         std::ranges::all_of(source_sets(partition), [&](const SourceSet& sources) {
           return has_enough(sources, bootstrap);
         });
}

/// Returns the possible sources, those in this site first. Remote ones are listed only if needed.
std::vector<NodeId> ReplicaBootstrap::candidates(uint16_t partition,
                                                 const PartitionBootstrap& bootstrap) const {
  if (const NodeId source = site_source(partition); source != 0) {
    return {source};
  }
  const auto is_local = [this](NodeId node) { return core_.topology.sites().is_local(node); };
  std::vector<NodeId> nodes;
  for (const SourceSet& sources : source_sets(partition)) {
    for (const NodeId node : sources.owners) {
      if ((is_local(node) || !has_enough(sources, bootstrap)) &&
          std::ranges::count(nodes, node) == 0) {
        nodes.push_back(node);
      }
    }
  }
  std::stable_partition(nodes.begin(), nodes.end(), is_local);
  return nodes;
}

/// Returns the next live source in rotation that has not been merged, or 0. A source that was
/// bootstrapping is eligible again once `again_us` reaches its retry time.
NodeId ReplicaBootstrap::next_source(uint16_t partition, const PartitionBootstrap& bootstrap,
                                     uint64_t again_us) const {
  NodeId first = 0;
  bool is_past_last = false;
  for (const NodeId node : candidates(partition, bootstrap)) {
    const auto incomplete = bootstrap.merged_bootstrapping.find(node);
    const bool is_merged =
        bootstrap.merged.contains(node) ||
        (incomplete != bootstrap.merged_bootstrapping.end() && again_us < incomplete->second);
    const bool usable = node != core_.self && core_.topology.is_up(node) && !is_merged;
    if (usable && is_past_last) {
      return node;
    }
    first = usable && first == 0 ? node : first;
    is_past_last = is_past_last || node == bootstrap.last_source;
  }
  return first;
}

void ReplicaBootstrap::tick(Now now) {
  // The sources must have rejected this node's former directory, or it could still form a majority
  // with them. They have if they share a partition epoch in which this directory is admitted.
  if (!core_.topology.has_cluster() || !core_.is_admitted || !active()) {
    return;
  }
  if (pending_scan_ || core_.replicas.has_new_bootstrap) {
    start_pending_bootstraps();
  }
  std::vector<uint16_t> partitions;
  for (const auto& [partition, bootstrap] : bootstraps_) {
    partitions.push_back(partition);
  }
  bool may_unpark = true;
  for (uint16_t partition : partitions) {
    PartitionBootstrap& bootstrap = bootstraps_[partition];
    const core::LocalReplica& replica = core_.replicas.at(partition);
    if (replica.missed_round != 0 || !replica.knows_round) {
      // Wait until the replica's outdated data is erased and it has learned the number of the
      // latest tombstone cleanup, which it needs to recognize outdated sources.
      rewind(bootstrap);
      continue;
    }
    if (bootstrap.progress.source != 0 && bootstrap.request != 0 && has_timed_out(bootstrap, now)) {
      rewind(bootstrap);
    }
    if (bootstrap.is_parked && now.mono_us >= bootstrap.retry_us && may_unpark) {
      may_unpark = has_free_slot();
      bootstrap.is_parked = !may_unpark;
    }
    if (!bootstrap.is_parked && bootstrap.request == 0 && bootstrap.stores_waiting == 0) {
      resume(partition, bootstrap, now);
    }
  }
}

bool ReplicaBootstrap::has_timed_out(const PartitionBootstrap& bootstrap, Now now) const {
  const NodeId source = bootstrap.progress.source;
  const uint64_t congested_us =
      core_.topology.sites().is_local(source)
          ? 0
          : std::min(core_.busy.reported_us(source),
                     bootstrap.requested_us + core::LargeWork::kKeyWorkUsMax);
  const uint64_t progress_us =
      core_.large_work.page_progress_us(bootstrap.request, bootstrap.requested_us);
  return now.mono_us >
         std::max({bootstrap.requested_us, congested_us, progress_us}) + kBootstrapPageTimeoutUs;
}

bool ReplicaBootstrap::has_free_slot() const {
  const auto running = static_cast<size_t>(std::ranges::count_if(
      bootstraps_, [](const auto& entry) { return !entry.second.is_parked; }));
  return running < (core_.topology.sites().has_remote() ? 3 * kBootstrapsMax : kBootstrapsMax);
}

/// Frees the slot of a bootstrap that waits for another node. That node may in turn be waiting for
/// a partition that has not started here.
void ReplicaBootstrap::park(PartitionBootstrap& bootstrap, Now now) {
  rewind(bootstrap);
  bootstrap.is_parked = core_.topology.sites().has_remote();
  bootstrap.retry_us = now.mono_us + kParkedUs;
}

/// Starts pending bootstraps, up to the concurrency limit.
void ReplicaBootstrap::start_pending_bootstraps() {
  pending_scan_ = false;
  core_.replicas.has_new_bootstrap = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!needs_bootstrap(partition) || find(partition) != nullptr) {
      continue;
    }
    // The end of a transfer changes the partition's epoch, and a move would then start again.
    if (core_.replicas.at(partition).state != core::ReplicaState::kBootstrapping &&
        !core_.topology.log_groups().log(core_.topology.log_group(partition)).sources.empty()) {
      continue;
    }
    if (!pending_scan_ && has_free_slot()) {
      PartitionBootstrap& bootstrap = bootstraps_[partition];
      bootstrap.number = ++bootstraps_started_;
      bootstrap.actor = core_.replicas.at(partition).actor;
      bootstrap.epoch = core_.topology.epoch(partition);
    } else {
      pending_scan_ = true;
    }
  }
}

void ReplicaBootstrap::rewind(PartitionBootstrap& bootstrap) {
  bootstrap.progress.source = 0;
  bootstrap.request = 0;
  bootstrap.failed = false;
}

void ReplicaBootstrap::resume(uint16_t partition, PartitionBootstrap& bootstrap, Now now) {
  KINDRED_ASSERT(bootstrap.stores_waiting == 0,
                 "A bootstrap continues or finishes only after all received records are stored.");
  if (bootstrap.actor != core_.replicas.at(partition).actor) {
    // The replica has lost data again, so the sources merged so far no longer count.
    forget_merged(bootstrap);
    bootstrap.clean = ~Round{0};
    rewind(bootstrap);
    bootstrap.actor = core_.replicas.at(partition).actor;
  }
  // With sloppy quorums, an acknowledged write may be on fewer than W replicas, so copy from every
  // reachable replica.
  const bool wants_all = core_.topology.quorum_of_any().is_sloppy(/*is_versioned=*/true) &&
                         core_.replicas.at(partition).state == core::ReplicaState::kBootstrapping &&
                         next_source(partition, bootstrap, 0) != 0;
  if (is_complete(partition, bootstrap) && !wants_all) {
    if (!core_.logs->has_reached(partition, bootstrap.log, now)) {
      // Wait for the log to catch up. Otherwise this replica could help to elect a leader that
      // lacks committed entries.
      return;
    }
    core::LocalReplica& replica = core_.replicas.at(partition);
    replica.state = core::ReplicaState::kBootstrapped;
    core_.replicas.note_role_change();
    replica.catches_up = false;
    const bool has_merged = !bootstrap.merged.empty() || !bootstrap.merged_bootstrapping.empty();
    if (has_merged) {
      // The replica now has all of its sources' deletions, so it is as up to date with tombstone
      // cleanup as they are.
      replica.mark.clean = std::max(replica.mark.clean, bootstrap.clean);
    }
    const bool has_lacked = std::exchange(replica.lacks_records, false);
    if ((has_merged || has_lacked) &&
        core_.round_marks.save(partition, replica.mark, 0) == StoreStatus::kFailed) {
      ++core_.metrics.storage_failures;
    }
    ++core_.metrics.bootstrapped_replicas;
    bootstraps_.erase(partition);
    pending_scan_ = true;
    core_.ports.replicas_changed();
    return;
  }
  request_page(partition, bootstrap, now);
}

void ReplicaBootstrap::request_page(uint16_t partition, PartitionBootstrap& bootstrap, Now now) {
  if (bootstrap.progress.source == 0) {
    bootstrap.progress.source = next_source(partition, bootstrap, now.mono_us);
    bootstrap.last_source = bootstrap.progress.source;
    if (bootstrap.progress.source == 0) {
      return park(bootstrap, now);
    }
    bootstrap.cursor.seek_to_first(partition, core_.topology.partitions());
    bootstrap.is_source_bootstrapped = true;
  }
  if (!core_.budget.may_begin(entropy::BackgroundWork::kTransfers, now.mono_us)) {
    return;  // The next tick tries again.
  }
  FetchRange range = bootstrap.cursor.range(partition, next_id());
  range.epoch = bootstrap.epoch;
  range.entries_max = kBootstrapPageEntriesMax;
  range.bytes_max = kBootstrapPageBytesMax;
  if (!core_.topology.sites().is_local(bootstrap.progress.source)) {
    range.bytes_max /= 4;  // Many partitions share the WAN.
  } else if (bootstrap.progress.keys == 0 && bootstrap.progress.source == site_source(partition)) {
    range.entries_max = 1;  // The page is discarded if the source has not finished its own copy.
  }
  bootstrap.request = range.id;
  bootstrap.requested_us = now.mono_us;
  core_.ports.send(bootstrap.progress.source, range);
}

void ReplicaBootstrap::on_range_reply(NodeId from, const FetchRangeReply& reply, Now now) {
  PartitionBootstrap* bootstrap = find(reply.partition);
  if (bootstrap == nullptr || bootstrap->request != reply.id ||
      bootstrap->progress.source != from) {
    return;
  }
  bootstrap->request = 0;
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  core_.round_marks.observe_commit(reply.partition, reply.rounds.committed);
  const core::LocalReplica& replica = core_.replicas.at(reply.partition);
  // A source that missed a tombstone cleanup may hold deleted values whose tombstones are gone, so
  // reject it unless it is empty. An empty source may be a new replica that is itself waiting for
  // this bootstrap, so rejecting it could deadlock.
  const bool is_clean =
      reply.rounds.clean >= replica.mark.round || (reply.entries.empty() && reply.done);
  const bool usable =
      (reply.status == FetchStatus::kOk || reply.status == FetchStatus::kBootstrapping) &&
      replica.missed_round == 0 && is_clean;
  if (reply.status != FetchStatus::kOk && from == site_source(reply.partition)) {
    return park(*bootstrap, now);
  }
  if (!usable) {
    return rewind(*bootstrap);
  }
  bootstrap->log = std::max(bootstrap->log, reply.log);
  bootstrap->is_source_bootstrapped =
      bootstrap->is_source_bootstrapped && reply.status == FetchStatus::kOk;
  bootstrap->page_clean = reply.rounds.clean;
  bootstrap->clean = std::min(bootstrap->clean, reply.rounds.clean);
  bootstrap->page_is_last = reply.done;
  if (!reply.entries.empty()) {
    bootstrap->cursor.seek_after(reply.entries.back().key);
  } else if (!reply.done) {
    return rewind(*bootstrap);
  }
  ++bootstrap->stores_waiting;  // The extra count prevents completion during the loop.
  for (const RangeEntry& entry : reply.entries) {
    ++bootstrap->progress.keys;
    const uint64_t bytes = entry.key.key.size() + entry.record.size();
    bootstrap->progress.bytes += bytes;
    received_bytes_ += bytes;
    core_.budget.spend(entropy::BackgroundWork::kTransfers,
                       entropy::BackgroundBudget::kBytesPerKey + bytes);
    merge_entry(reply.partition, *bootstrap, entry, now);
  }
  for (size_t i = 0; i < kPullsMax; ++i) {
    pull_next(*bootstrap, now);
  }
  operation_done(reply.partition, *bootstrap, now);
}

void ReplicaBootstrap::merge_entry(uint16_t partition, PartitionBootstrap& bootstrap,
                                   const RangeEntry& entry, Now now) {
  if (entry.key.partition != partition) {
    bootstrap.failed = true;
    return;
  }
  if (entry.is_omitted()) {
    bootstrap.to_pull.emplace_back(entry.key);
    return;
  }
  core::LocalKeyState local;
  const LoadStatus status = core_.store.load(entry.key, &local);
  if (status == LoadStatus::kLoaded) {
    return merge_into(bootstrap, entry.key, local, entry.record, now);
  }
  if (status != LoadStatus::kPending) {
    bootstrap.failed = true;
    return;
  }
  ++bootstrap.stores_waiting;
  const auto then = [this, origin = Origin{partition, bootstrap.number},
                     record = Value::kept(entry.record)](
                        LoadStatus loaded, core::KeyLoads::Keys keys,
                        std::span<core::LocalKeyState> held, Now later) {
    PartitionBootstrap* waited = find(origin);
    if (waited == nullptr) {
      return;
    }
    if (loaded == LoadStatus::kLoaded && keys.front().partition == origin.partition) {
      merge_into(*waited, keys.front(), held.front(), record.bytes(), later);
    } else {
      waited->failed = true;
    }
    operation_done(origin.partition, *waited, later);
  };
  core_.loads.wait({&entry.key, 1}, then);
}

void ReplicaBootstrap::pull_next(PartitionBootstrap& bootstrap, Now now) {
  if (bootstrap.to_pull.empty() || bootstrap.failed || bootstrap.progress.source == 0) {
    return bootstrap.to_pull.clear();  // An abandoned source is read again from its first key.
  }
  const KeyHolder next = std::move(bootstrap.to_pull.back());
  bootstrap.to_pull.pop_back();
  const KeyRef key = next.ref();
  ++bootstrap.stores_waiting;
  const Origin origin{key.partition, bootstrap.number};
  catch_ups_.pull(key, bootstrap.progress.source, now,
                  [this, origin](const replica::CaughtUp& result, Now later) {
                    core_.budget.spend(entropy::BackgroundWork::kTransfers, result.bytes);
                    PartitionBootstrap* waited = find(origin);
                    if (waited == nullptr) {
                      return;
                    }
                    waited->progress.bytes += result.bytes;
                    received_bytes_ += result.bytes;
                    waited->failed = waited->failed || !result.ok;
                    waited->is_source_bootstrapped =
                        waited->is_source_bootstrapped && result.counts;
                    pull_next(*waited, later);
                    operation_done(origin.partition, *waited, later);
                  });
}

void ReplicaBootstrap::merge_into(PartitionBootstrap& bootstrap, const KeyRef& key,
                                  const core::LocalKeyState& local, std::string_view record,
                                  Now now) {
  State incoming;
  const core::LocalReplica& replica = core_.replicas.at(key.partition);
  if (replica.missed_round != 0 || bootstrap.page_clean < replica.mark.round) {
    // Tombstones were removed after the source read this record, so merging the record could bring
    // deleted data back.
    bootstrap.failed = true;
    return;
  }
  if (!core_.ports.decode(key, record, &incoming)) {
    ++core_.metrics.damaged_records_received;
    bootstrap.failed = true;
    return;
  }
  core_.topology.drop_flushed(key, incoming);
  core_.clock.observe(now.cluster_ms, incoming.highest_stamp());
  const uint64_t id = next_id();
  const auto then = std::bind_front(&ReplicaBootstrap::on_merged, this,
                                    Origin{key.partition, bootstrap.number}, id);
  ++bootstrap.stores_waiting;
  const auto updated = core_.updates.merge(
      key, local, {incoming},
      {.durability = core_.config.durability, .token = id, .skips_unchanged = true, .then = then},
      now);
  if (updated) {
    then(*updated, now);
  }
}

void ReplicaBootstrap::on_merged(Origin origin, uint64_t id, const core::Updated& updated,
                                 Now now) {
  if (updated.status == StoreStatus::kPending) {
    stores_[id] = origin;
  } else if (PartitionBootstrap* bootstrap = find(origin); bootstrap != nullptr) {
    bootstrap->failed = bootstrap->failed || updated.status == StoreStatus::kFailed;
    operation_done(origin.partition, *bootstrap, now);
  }
}

void ReplicaBootstrap::on_stored(uint64_t id, bool ok, Now now) {
  const auto pending = stores_.extract(id);
  if (pending.empty()) {
    return;
  }
  const Origin origin = pending.mapped();
  if (!ok) {
    core_.replicas.retire_actor(origin.partition);
  }
  PartitionBootstrap* bootstrap = find(origin);
  if (bootstrap == nullptr) {
    return;
  }
  bootstrap->failed = bootstrap->failed || !ok;
  operation_done(origin.partition, *bootstrap, now);
}

/// Counts one finished load or write. Once all records of the current batch are merged and stored,
/// this requests the next batch.
void ReplicaBootstrap::operation_done(uint16_t partition, PartitionBootstrap& bootstrap, Now now) {
  KINDRED_ASSERT(bootstrap.stores_waiting > 0,
                 "Each storage operation of a bootstrap completes once.");
  if (--bootstrap.stores_waiting > 0) {
    return;
  }
  if (bootstrap.failed) {
    return rewind(bootstrap);  // The next tick tries again.
  }
  if (bootstrap.page_is_last && bootstrap.progress.source != 0) {
    if (bootstrap.is_source_bootstrapped) {
      bootstrap.merged.insert(bootstrap.progress.source);
      bootstrap.merged_bootstrapping.erase(bootstrap.progress.source);
    } else {
      bootstrap.merged_bootstrapping[bootstrap.progress.source] = now.mono_us + kSourceRetryUs;
    }
    rewind(bootstrap);
  }
  resume(partition, bootstrap, now);
}

void ReplicaBootstrap::on_peer_down(NodeId peer) {
  for (auto& [partition, bootstrap] : bootstraps_) {
    if (bootstrap.progress.source == peer) {
      bootstrap.request = 0;
      bootstrap.progress.source = 0;
    }
  }
}

}  // namespace kindred::sync
