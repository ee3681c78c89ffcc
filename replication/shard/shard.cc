#include "replication/shard/shard.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "replication/atomic/commit/participant.h"
#include "replication/sync/exchange.h"

namespace kindred::shard {
Shard::Shard(const core::ShardConfig& config, NodeId self, ShardPorts& ports,
             LargeRecordPorts* large)
    : core_(config, self, ports, large),
      replica_(core_, key_sync_),
      key_sync_(core_, replica_),
      leadership_(core_, core_.loads, replica_, key_sync_,
                  std::bind_front(&Shard::exchange_for_leader, this)),
      coordinator_(core_, replica_, key_sync_, leadership_,
                   std::bind_front(&Shard::exchange_for_leader, this)),
      scanner_(core_),
      waits_(core_),
      expiry_(core_) {}

/// `done` may be empty.
void Shard::exchange_for_leader(uint16_t partition, NodeId peer, Now now,
                                std::function<void(bool ok)> done) {
  const auto report = [then = std::move(done)](const sync::SyncResult& result, Now) {
    if (then) {
      then(result.ok);
    }
  };
  sync_.exchange(partition, peer, sync::Reason::kLeader, report, now);
}

void Shard::set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster,
                        core::ReplicaState initial_replica_state, Now now) {
  const bool is_first = !core_.topology.has_cluster();
  const bool flushed = !is_first && cluster->flush_stamp > core_.topology.cluster().flush_stamp;
  const uint32_t known_before = core_.replicas.size();
  core_.replicas.resize(cluster->ring.partition_count());
  std::vector<Epoch> epochs_before(core_.replicas.size());
  for (uint32_t p = 0; p < known_before; ++p) {
    epochs_before[p] = core_.topology.epoch(static_cast<uint16_t>(p));
  }
  const core::DeadRecords dead_before = core_.topology.dead();
  core_.set_cluster(std::move(cluster));
  const bool has_split = !is_first && core_.replicas.size() > known_before;
  if (has_split) {
    split_replicas(known_before);
  }
  bool any_changed = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (core_.topology.is_mine(partition)) {
      any_changed = core_.replicas.update_state(partition, is_first, epochs_before[p],
                                                initial_replica_state) ||
                    any_changed;
      if (flushed) {
        core_.replicas.at(partition).tree.reset();
        // The sweep rebuilds the tree from the records that are newer than the flush.
        core_.replicas.at(partition).tree.invalidate();
      }
    }
  }
  tree_keeper_.on_new_cluster();
  if (is_first) {
    site_repair_.on_startup(now);
  }
  if (flushed) {
    core_.clock.observe(stamp_unix_ms(core_.topology.cluster().flush_stamp),
                        core_.topology.cluster().flush_stamp);
    const DatabaseSet databases = core_.topology.dead().changed_since(dead_before);
    core_.replicas.sweep_all(databases, core_.topology.dead().flushed_since(dead_before),
                             core_.now_ms);
    expiry_.on_flush(databases, now);
    core_.replicas.size_ranking().drop_databases(databases);
    core_.replicas.size_ranking().expect_scan();  // All trees are about to be rebuilt.
    core_.key_changes.note_all();
  }
  if (any_changed && !is_first) {
    core_.ports.replicas_changed();
  }
  if (has_split) {
    core_.loads.on_new_partitions();
    coordinator_.on_new_partitions();
    replica_.on_new_partitions();
  }
  leadership_.on_new_cluster(now);
  coordinator_.on_new_cluster(now);
  scanner_.on_new_cluster(now);
  waits_.on_new_cluster();
  evictor_.reconfigure();
  round_lookup_.request_unknown(now);
}

std::vector<coordinator::ScanQuorum> Shard::scan_quorums(DatabaseId database) const {
  const std::string within = full_pattern(database, "*");
  std::vector<coordinator::ScanQuorum> quorums(core_.replicas.size());
  for (size_t partition = 0; partition < quorums.size(); ++partition) {
    quorums[partition] =
        coordinator::scan_quorum(core_.topology, static_cast<uint16_t>(partition), within);
  }
  return quorums;
}

// All replicas are counted at one moment, so that a command on several of them counts as a whole.
void Shard::count_keys(DatabaseId database, bool is_local, Now now, CountsDone done) {
  struct Progress {
    CountsDone done;
    size_t waits = 1;
    std::vector<uint16_t> decided = {};
  };
  const auto progress = std::make_shared<Progress>(Progress{std::move(done)});
  const auto end_wait = [this, database, progress](Now later) {
    if (--progress->waits != 0) {
      return;
    }
    std::vector<core::ReplicaCount> counts;
    for (const uint16_t partition : progress->decided) {
      if (auto count = core_.replicas.count_live_keys(database, partition, later.cluster_ms)) {
        counts.push_back(std::move(*count));
      }
    }
    progress->done(std::move(counts));
  };
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!core_.topology.is_mine(partition) || !core_.replicas.serves(partition)) {
      continue;
    }
    const auto entries = leadership_.pending(partition);
    if (!entries || is_local) {
      progress->decided.push_back(partition);
      continue;
    }
    ++progress->waits;
    leadership_.wait(entries, [this, partition, progress, end_wait](bool is_decided, Now later) {
      if (is_decided && core_.storage.accepts_writes()) {
        progress->decided.push_back(partition);
      }
      end_wait(later);
    });
  }
  end_wait(now);
}

/// Creates the replicas of newly split partitions, and schedules recounting the keys of both the
/// old and the new partitions.
void Shard::split_replicas(uint32_t known_before) {
  const KeyPartitions& partitions = core_.topology.partitions();
  const uint32_t count = partitions.slot_partitions();
  for (uint32_t to = known_before; to < core_.replicas.size(); ++to) {
    const uint16_t from = partitions.in_layer(to, partitions.around(to / count));
    if (!core_.topology.is_mine(from)) {
      continue;
    }
    core_.replicas.split(static_cast<uint16_t>(to), from);
    for (const uint16_t partition : {from, static_cast<uint16_t>(to)}) {
      core::LocalReplica& replica = core_.replicas.at(partition);
      core_.replicas.recount(partition);
      replica.tree.shape(partitions.slots_of(partition));
      if (replica.state != core::ReplicaState::kNone) {
        replica.tree.invalidate();  // Without a local replica, the empty tree is already correct.
      }
    }
  }
}

void Shard::set_alive(NodeId peer, bool alive, Now now) {
  const bool was_alive = core_.topology.is_up(peer);
  core_.topology.set_up(peer, alive);
  if (alive != was_alive) {
    site_repair_.on_liveness_changed(peer, now);
  }
  leadership_.on_liveness_changed(peer, now);
  if (!alive && core_.topology.has_cluster()) {
    coordinator_.on_peer_down(peer, now);
    scanner_.on_peer_down(peer, now);
    sync_.on_peer_down(peer, now);
    reaper_.on_peer_down(peer, now);
    waits_.on_peer_down(peer);
  } else if (alive) {
    coordinator_.on_peer_up(now);
    hinted_handoff_.hurry(peer);
    if (core_.topology.has_cluster()) {
      round_lookup_.request_missing(now);
    }
  }
}

void Shard::prefetch(std::span<const KeyRef> keys) const {
  for (const KeyRef& key : keys) {
    if (key.partition < core_.replicas.size()) {
      core_.topology.prefetch(key.partition);
      __builtin_prefetch(&core_.replicas.at(key.partition));
      __builtin_prefetch(&core_.replicas.at(key.partition).tree);
    }
  }
}

void Shard::set_storage(StorageFault storage_fault) {
  const StorageFault before = std::exchange(core_.storage.fault, storage_fault);
  if (before == StorageFault::kNone || storage_fault != StorageFault::kNone) {
    return;
  }
  // A reopened storage engine may contain writes that it reported as failed. They were never
  // acknowledged, but they are missing from the Merkle trees.
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core_.replicas.invalidate_tree(static_cast<uint16_t>(p));
  }
  core_.key_changes.note_all();
}

void Shard::submit(ClientToken token, const Operation& operation, Now now,
                   coordinator::ConnectionId connection) {
  const coordinator::Origin origin{
      .client = token, .connection = connection, .pipeline = operation.pipeline};
  if (operation.has_flag(op_flag::kWantUsage)) [[unlikely]] {
    evictor_.flush_uses();
  }
  // The caller may have computed the key's partition from a different cluster configuration.
  const bool may_differ =
      core_.topology.has_cluster() &&
      (core_.topology.has_layers() || operation.key.partition >= core_.replicas.size());
  if (!may_differ) {
    return coordinator_.submit(origin, operation, now);
  }
  Operation routed = operation;
  routed.key = core_.topology.with_partition(operation.key);
  coordinator_.submit(origin, routed, now);
}

void Shard::submit_scan(ClientToken token, const ScanRequest& request, Now now) {
  scanner_.submit(token, request, now);
}

void Shard::stored(StoreToken token, bool ok, Now now) {
  switch (core::TableId::kind_of(token)) {
    case core::IdKind::kLog:
    case core::IdKind::kLogApply:
      return leadership_.on_stored(token, ok);
    case core::IdKind::kKeyCheck:
      return leadership_.key_checks().on_stored(token, ok, now);
    case core::IdKind::kCatchUp:
      return key_sync_.on_stored(token, ok, now);
    case core::IdKind::kCoordinated:
      return coordinator_.on_stored(token, ok, now);
    case core::IdKind::kReplica:
      return replica_.on_stored(token, ok);
    case core::IdKind::kStoreWait:
      return core_.stores.on_stored(token, ok, now);
    default:
      return;  // The other components never wait for a storage write.
  }
}

void Shard::lost(const KeyRef& stored_key, bool was_promised, const State& lost, const State* shown,
                 Now now) {
  const KeyRef key =
      core_.topology.has_layers() ? core_.topology.with_partition(stored_key) : stored_key;
  core_.key_changes.note(key.hash);
  if (key.is_internal()) {
    ++core_.metrics.storage_failures;  // stored() reports the failure to the waiting component.
    return;
  }
  if (key.hint_for != 0) {
    core_.hints.end_actor(key);
    if (shown != nullptr) {
      core_.hints.reverted(key, core::hint_mark(key, lost), core::hint_mark(key, *shown));
      core_.hint_store.changed(key, *shown);
    }
    return;
  }
  const bool was_written = !lost.never_written() || shown == nullptr;
  if (was_promised && was_written) {
    ++core_.metrics.storage_failures;
    core_.replicas.lose_writes(key.partition);
    core_.round_marks.reset_after_loss(key.partition);
  }
  if (shown != nullptr) {
    revert_counts(key, lost, *shown, now);
  }
}

void Shard::revert_counts(const KeyRef& key, const State& lost, const State& shown, Now now) {
  core::LocalKeyState before{lost};
  core::LocalKeyState after{shown};
  if (core_.store.open(key, &before) == LoadStatus::kLoaded &&
      core_.store.open(key, &after) == LoadStatus::kLoaded) {
    core_.store.update_derived(key, before.stats(), after.stats(), now);
    return;
  }
  // The head of a collection does not tell what a flush has left of it.
  core_.replicas.invalidate_tree(key.partition);
  core_.replicas.recount(key.partition);
}

void Shard::loaded(StoreToken token, LoadStatus status, const State& state, Now now) {
  switch (core::TableId::kind_of(token)) {
    case core::IdKind::kLoad:
      return core_.loads.on_loaded(token, status, state, now);
    case core::IdKind::kHintRead:
      return core_.hint_store.on_loaded(token, status, state, now);
    default:
      return;  // The other components never load keys directly.
  }
}

void Shard::found_corrupt(const KeyRef& key) {
  if (key.hint_for == 0) {
    return core_.store.quarantine(key);
  }
  // The record was never counted as a hint, so the hint counters stay unchanged.
  ++core_.metrics.quarantined_records;
  const bool is_mark = key.hint_for == kRoundMarks;
  if (!is_mark && key.hint_for != kLogRecords) {
    return core_.ports.quarantine(key);
  }
  // The partition's replicas on this node must be bootstrapped again. If the corrupt record tracked
  // tombstone cleanup (a RoundMark), they must also learn the current cleanup round from a peer. If
  // it was a log record, they may have forgotten a vote.
  bool any_bootstrapping = false;
  for (uint32_t layer = 0; layer < core_.topology.partitions().layers(); ++layer) {
    const uint16_t partition = core_.topology.partitions().in_layer(key.partition, layer);
    core_.replicas.lose_writes(partition);
    if (!is_mark) {
      lose_log(partition);
    }
    core::LocalReplica& replica = core_.replicas.at(partition);
    replica.knows_round = replica.knows_round && !is_mark;
    any_bootstrapping = any_bootstrapping || replica.state == core::ReplicaState::kBootstrapping;
  }
  if (is_mark) {
    round_lookup_.note_unknown();
  }
  // If a replica is bootstrapping, store_loss() overwrites the corrupt RoundMark with a new one,
  // which must not be quarantined.
  const bool is_replaced = is_mark && any_bootstrapping;
  if (core_.round_marks.store_loss(key.partition) && !is_replaced) {
    core_.ports.quarantine(key);
  }
}

/// Bootstraps all partitions whose acknowledged writes may have been in a damaged log.
void Shard::lose_log(uint16_t group) {
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (partition != group && core_.topology.log_groups().may_write(group, partition)) {
      core_.replicas.lose_writes(partition);
      // A failure is counted, and the caller's own attempt then keeps the damaged record in place.
      static_cast<void>(core_.round_marks.store_loss(partition));
    }
  }
}

void Shard::scrub_all(Now now) {
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    scrubber_.request(static_cast<uint16_t>(p), /*everywhere=*/false, nullptr, now);
  }
}

void Shard::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done,
                       Now now) {
  if (core::TableId::kind_of(token) == core::IdKind::kScanner) {
    return core_.scanner_reads.on_range_read(core_, token, ok, entries, done, now);
  }
  core::convert_scanned(
      core_, entries, /*passes_corrupt=*/false, now,
      [this, token, ok, done](bool are_readable, std::span<const RangeEntry> converted, Now later) {
        if (core::TableId::kind_of(token) == core::IdKind::kScan) {
          scanner_.on_range_read(token, ok && are_readable, converted, done, later);
        } else {
          replica_.on_range_read(token, ok && are_readable, converted, done);
        }
      });
}

void Shard::tick(Now now) {
  core_.now_ms = now.cluster_ms;
  core_.budget.tick(now.mono_us);
  core_.relay.tick(now);
  core_.page_work.tick(now);
  core_.updates.tick(now);
  key_sync_.tick(now);
  leadership_.tick(now);
  coordinator_.tick(now);
  scanner_.tick(now);
  sync_.tick(now);
  if (core_.storage.accepts_deletions()) {
    eraser_.tick(now);
    ownership_handoff_.tick(now);
    hinted_handoff_.tick(now);
  }
  if (core_.storage.accepts_writes()) {
    bootstrap_.tick(now);
    element_expirer_.tick(now);
    damage_repair_.tick(now);
  }
  scrubber_.tick(now);
  tree_keeper_.tick(now);
  anti_entropy_.tick(now);
  site_repair_.tick(now);
  round_lookup_.tick(now);
  reaper_.tick(now);
  const bool is_ready = core_.topology.has_cluster() && is_ready_to_leave();
  if (std::exchange(was_ready_to_leave_, is_ready) != is_ready) {
    core_.ports.replicas_changed();
  }
}

bool Shard::is_sending_to_site(uint16_t partition) const {
  return hinted_handoff_.is_sending_to_site(partition) ||
         coordinator_.write_hints().is_sending_large_value(partition);
}

core::SiteBacklogs Shard::site_backlogs() const {
  core::SiteBacklogs sites = site_repair_.backlogs();
  coordinator_.write_hints().add_writes_in_flight(&sites);
  return sites;
}

bool Shard::has_late_writes() const {
  if (core_.hints.pending_count() != 0 || site_repair_.has_missed_writes()) {
    return true;
  }
  const auto moves =
      core_.topology.has_cluster() ? atomic::keys_closed_for_migration(cluster()) : nullptr;
  return moves && (leadership_.may_write(moves) || coordinator_.any_modified_key(moves));
}

bool Shard::is_sweeping() const {
  const auto is_left_behind = [this](const KeyRef& key) {
    return core_.topology.dead().is_left_behind(key);
  };
  return tree_keeper_.is_sweeping() ||
         (core_.topology.has_cluster() && cluster().key_migrations != 0 &&
          (core_.replicas.uncounted() != 0 || leadership_.retains(is_left_behind)));
}

bool Shard::is_ready_to_leave() const {
  const bool has_hints = core_.hints.pending_count() != 0;
  return core_.topology.is_leaving() && !has_hints &&
         core_.replicas.count(core::ReplicaState::kHandingOff) == 0;
}

bool Shard::needs_tick() const {
  return leadership_.needs_tick() || core_.relay.needs_tick() || !coordinator_.idle() ||
         !scanner_.idle() || bootstrap_.active() || ownership_handoff_.active() || sync_.active() ||
         hinted_handoff_.active() || tree_keeper_.active() || anti_entropy_.active() ||
         eraser_.active() || site_repair_.active() || key_sync_.active() ||
         core_.page_work.active() || element_expirer_.active() || scrubber_.active() ||
         damage_repair_.active() || core_.store.has_keys_to_rewrite() || reaper_.active() ||
         round_lookup_.active();
}

/// Returns the replica of a partition for which records were found at startup.
core::LocalReplica& Shard::note_found(uint16_t partition) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.state == core::ReplicaState::kNone) {
    // The process stopped before the handoff finished, so resume it.
    replica.state = core::ReplicaState::kHandingOff;
    replica.actor = core_.replicas.new_actor();
    core_.replicas.note_role_change();
  }
  return replica;
}

bool Shard::count_existing(const KeyRef& key, const State& state, Now now) {
  if (key.hint_for == kRoundMarks) {
    core_.round_marks.restore(key.partition, state);
    return true;
  }
  if (key.hint_for == kLogRecords) {
    return leadership_.restore(key, state);
  }
  if (key.hint_for != 0) {
    core_.hints.stored(key, core::HintMark{}, core::hint_mark(key, state));
    return true;
  }
  core::LocalKeyState current{state};
  const LoadStatus status = core_.store.open(key, &current);
  const auto drop_flushed = [&] {
    current = current.without_flushed(core_.topology.dead().up_to(key));
  };
  // No requests run yet, so this thread may wait for the disk.
  if (status == LoadStatus::kCorrupt ||
      (status == LoadStatus::kPending &&
       pages::run_blocking(drop_flushed) != pages::PageStatus::kOk)) {
    // The rebuild reads the key again, and quarantines it if it is corrupt.
    note_found(key.partition);
    core_.replicas.invalidate_tree(key.partition);
  }
  if (current.state.never_written()) {
    core_.replicas.sweep(key.partition);
    return false;
  }
  core::LocalReplica& replica = note_found(key.partition);
  if (replica.tree.tree().keys() == 0) {
    replica.tree.deepen(core_.replicas.tree_level_max());
  }
  const core::KeyStats mark = current.stats();
  replica.count.of(database_of(key.key)).change(key.key, core::KeyStats{}, mark, now.cluster_ms);
  replica.tree.change({key.slot, key.hash}, 0, mark.digest);
  core_.field_expiries.note_change(key, {}, mark, now.cluster_ms);
  core_.replicas.size_ranking().note(key, mark, now.cluster_ms);
  if (has_lost_version(state)) {
    core_.store.damage().set_lost(key);
  }
  return true;
}

const core::SizeRanking& Shard::largest_keys(size_t count, Now now) {
  core::SizeRanking& ranking = core_.replicas.size_ranking();
  ranking.drop_expired(now.cluster_ms);
  if (ranking.may_lack_keys(count)) {
    tree_keeper_.refill_size_ranking(now);
  }
  return ranking;
}

void Shard::list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit, KeysAnswer answer,
                           Now now) {
  listings_.push_front({slot, limit, std::move(answer)});
  list_page(listings_.begin(), partition, {slot, 0, {}}, now);
}

/// A slot can have several partitions, because each keyspace with its own replica count has a
/// separate set of them, called a layer. The listing visits all that this node stores.
void Shard::list_page(std::list<SlotListing>::iterator listing, uint32_t partition, KeyCursor from,
                      Now now) {
  if (partition >= core_.replicas.size() || listing->keys.size() >= listing->limit) {
    listing->answer(std::move(listing->keys));
    listings_.erase(listing);
    return;
  }
  const auto list_next_layer = [this, listing, partition](Now later) {
    list_page(listing, partition + cluster().ring.slot_partitions(), {listing->slot, 0, {}}, later);
  };
  if (core_.replicas.at(static_cast<uint16_t>(partition)).state == core::ReplicaState::kNone) {
    return list_next_layer(now);
  }
  const auto on_page = [=, this](const core::ScannedPage& page, Now later) {
    bool wants_more = page.ok && !page.entries.empty();
    const bool is_last = listing->scanner.visit(page, [&](core::VisitedKey& visited) {
      const KeyRef& key = visited.entry.key;
      wants_more = key.slot == listing->slot && listing->keys.size() < listing->limit;
      if (wants_more && database_of(key.key) == cluster().database_numbered(0) &&
          visited.state.has_live_sibling(later.cluster_ms)) {
        listing->keys.emplace_back(key_name(key.key));
      }
      return wants_more;
    });
    wants_more && !is_last ? list_page(listing, partition, listing->scanner.cursor(), later)
                           : list_next_layer(later);
  };
  listing->scanner.start(core_, static_cast<uint16_t>(partition), std::move(from));
  listing->scanner.read({.skips_corrupt = true}, now, on_page);
}

std::vector<Transfer> Shard::transfers() const {
  std::vector<Transfer> result;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    const core::LocalReplica& replica = core_.replicas.at(partition);
    if (replica.state == core::ReplicaState::kNone ||
        (replica.state == core::ReplicaState::kBootstrapped && !replica.catches_up)) {
      continue;
    }
    const sync::SyncProgress made = replica.is_assigned() ? bootstrap_.progress(partition)
                                                          : ownership_handoff_.progress(partition);
    result.push_back({partition, replica.catches_up ? core::ReplicaState::kArriving : replica.state,
                      made.source, made.keys, made.bytes});
  }
  return result;
}

membership::MemberProgress Shard::progress() const {
  membership::MemberProgress progress;
  progress.epoch = cluster().epoch;
  progress.is_handing_off = !is_ready_to_leave();
  for (const Transfer& transfer : transfers()) {
    if (transfer.state != core::ReplicaState::kHandingOff) {
      progress.not_bootstrapped.push_back(transfer.partition);
    }
  }
  progress.released = leadership_.released_logs();
  progress.lanes = core_.config.shard_count == 1 ? 1 : core_.config.lanes;
  return progress;
}

void Shard::receive(NodeId from, const Message& message, Now now) {
  struct Handler {
    Shard& shard;
    NodeId from;
    Now now;

    void operator()(const Replicate& body) { shard.replica_.on_replicate(from, body, now); }
    void operator()(const ReplicateAck& body) { shard.receive_one(from, body, now); }
    void operator()(const Fetch& body) { shard.replica_.on_fetch(from, body, now); }
    void operator()(const FetchReply& body) { shard.receive_one(from, body, now); }
    void operator()(const Forward& body) { shard.receive_one(from, body, now); }
    void operator()(const ForwardReply& body) {
      shard.coordinator_.on_forward_reply(from, body, now);
    }
    void operator()(const FetchRange& body) { shard.replica_.on_fetch_range(from, body, now); }
    void operator()(const FetchRangeReply& body) { shard.receive_one(from, body, now); }
    void operator()(const TreeFetch& body) {
      body.is_probe ? shard.site_repair_.on_probe(from, body)
                    : sync::answer_tree_fetch(shard.sync_, from, body);
    }
    void operator()(const TreeReply& body) { shard.sync_.on_reply(from, body.id, body, now); }
    void operator()(const RoundCall& body) { shard.receive_one(from, body, now); }
    void operator()(const RoundReply& body) {
      core::TableId::kind_of(body.id) == core::IdKind::kRoundLookup
          ? shard.round_lookup_.on_reply(body, now)
          : shard.reaper_.on_reply(from, body, now);
    }
    void operator()(const LeaderMessage& body) { shard.leadership_.receive(from, body, now); }
    void operator()(const Await& body) { shard.waits_.on_await(from, body, now); }
    void operator()(const RelayReceipt& body) { shard.core_.relay.on_receipt(from, body, now); }
    void operator()(const AccessReport& body) { shard.evictor_.on_report(body, now); }
    void operator()(const ScrubRequest& body) { shard.scrubber_.on_request(from, body, now); }
    void operator()(const ScrubReply& body) { shard.scrubber_.on_reply(from, body, now); }
    void operator()(const Wake& body) { shard.core_.ports.wake(body.id); }
    void operator()(const DifferenceFetch& body) { shard.key_sync_.on_fetch(from, body, now); }
    void operator()(const DifferenceReply& body) { shard.key_sync_.on_reply(from, body, now); }
  };
  core_.now_ms = now.cluster_ms;
  from = pass_on(from, message, now);
  core_.peers.note_message(from, now);
  std::visit(Handler{*this, from, now}, message);
}

void Shard::receive_one(NodeId from, const ReplicateAck& message, Now now) {
  if (sync::PartitionSync::has_issued(message.id)) {
    sync_.on_reply(from, message.id, message, now);
  } else {
    coordinator_.on_ack(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const RoundCall& message, Now now) {
  // If a round of tombstone cleanup ran between two nodes' checkpoints, the earlier one would be
  // erased after a restore for having missed it.
  if (!leadership_.is_paused()) {
    reaper_.on_call(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const FetchReply& message, Now now) {
  if (sync::PartitionSync::has_issued(message.id)) {
    sync_.on_reply(from, message.id, message, now);
  } else if (core::TableId::kind_of(message.id) == core::IdKind::kKeyCheck) {
    leadership_.key_checks().on_reply(from, message, now);
  } else {
    coordinator_.on_fetch_reply(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const Forward& message, Now now) {
  if (message.operation == nullptr) {
    return;
  }
  const auto refuse = [&](ForwardStatus status) {
    core_.ports.send(from, ForwardReply{.id = message.id, .status = status});
  };
  const Epoch mine =
      core_.topology.has_cluster() ? core_.topology.epoch(message.operation->key.partition) : 0;
  if (core_.topology.has_cluster() && message.epoch != mine) {
    if (message.epoch > mine) {
      core_.ports.request_cluster_config(from);
    }
    return refuse(message.epoch < mine ? ForwardStatus::kStale : ForwardStatus::kBehind);
  }
  if (!core_.knows_time) {
    // This node's clock is not synchronised yet, so it cannot coordinate. The same may be true of
    // all replicas after a restart. If the sender cannot use fallback nodes (sloppy quorums), reply
    // kBehind so that it retries.
    const bool is_sloppy =
        core_.topology.has_cluster() &&
        core_.topology.quorum_of(core_.topology.keyspace_of(message.operation->key.key))
            .is_sloppy(message.operation->is_versioned());
    return refuse(is_sloppy ? ForwardStatus::kRefused : ForwardStatus::kBehind);
  }
  const coordinator::Origin origin{.forwarding_node = from,
                                   .forwarded_id = message.id,
                                   .as_fallback = message.as_fallback,
                                   .is_local = message.is_local};
  // The sender has the same configuration version, so the key's partition need not be recomputed.
  coordinator_.submit(origin, *message.operation, now);
}

void Shard::receive_one(NodeId from, const FetchRangeReply& message, Now now) {
  if (sync::PartitionSync::has_issued(message.id)) {
    sync_.on_reply(from, message.id, message, now);
  } else {
    scanner_.on_range_reply(from, message, now);
  }
}

void Shard::seal() {
  core_.draining = true;
  core_.storage.fault = StorageFault::kFailing;
}

std::optional<entropy::SavedReplica> Shard::saved_replica(uint16_t partition) {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  // The counts may be wrong after a storage error, so make the next startup recount the records.
  const bool has_lost =
      core_.metrics.quarantined_records != 0 || core_.metrics.storage_failures != 0;
  if (has_lost || replica.state == core::ReplicaState::kNone || replica.sweep ||
      !replica.tree.is_exact()) {
    return std::nullopt;
  }
  entropy::SavedReplica saved;
  saved.keys = replica.tree.tree().keys();
  if (saved.keys != 0) {
    saved.leaves = replica.tree.tree().leaves();
  }
  replica.count.save(&saved);
  return entropy::is_sound(saved) ? std::optional(std::move(saved)) : std::nullopt;
}

bool Shard::restore_replica(uint16_t partition, entropy::SavedReplica&& saved) {
  if (!entropy::is_sound(saved)) {
    return false;
  }
  core::LocalReplica& replica = core_.replicas.at(partition);
  if (saved.keys != 0) {
    note_found(partition);
  } else {
    saved.leaves.resize(size_t{1} << entropy::MerkleTree::kLevelMin);
  }
  const SlotRange slots = core_.topology.partitions().slots_of(partition);
  replica.tree.restore(entropy::MerkleTree::restored(slots, std::move(saved.leaves), saved.keys));
  core_.replicas.may_need_tree_rebuild = true;
  tree_keeper_.note_unchecked();
  replica.count.restore(saved);
  ++core_.metrics.restored_replicas;
  return true;
}

}  // namespace kindred::shard
