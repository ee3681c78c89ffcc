#include "replication/sync/bootstrap.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::sync {

namespace {

constexpr size_t kPullsMax = 32;  // The limit on paged collections that a copy pulls at once.
constexpr uint32_t kCopyPageEntriesMax = 256;
constexpr uint32_t kCopyPageBytesMax = 1U << 20;
// The delay before retrying a source that was itself bootstrapping.
constexpr uint64_t kSourceRetryUs = 2'000'000;

}  // namespace

/// Merges all records of one source, page by page. Unlike an Exchange, it compares nothing first,
/// because the replica is usually empty and has no tree that could be trusted.
class ReplicaBootstrap::Copy final : public Transfer {
 public:
  Copy(ReplicaBootstrap& policy, uint16_t partition, PartitionBootstrap& bootstrap)
      : Transfer(policy.sync_, Reason::kBootstrap, partition, bootstrap.progress.source),
        policy_(policy),
        bootstrap_(bootstrap) {
    cursor_.seek_to_first(partition, core_.topology.partitions());
  }

 private:
  bool may_continue() const override {
    const core::LocalReplica& replica = core_.replicas.at(partition_);
    return Transfer::may_continue() && replica.actor == bootstrap_.actor &&
           replica.missed_round == 0 && replica.knows_round;
  }

  /// The next page is requested once all records of the current one are merged and stored.
  void advance() override {
    for (; !to_pull_.empty() && in_flight() < kPullsMax; to_pull_.pop_back()) {
      pull(to_pull_.back().ref());
    }
    if (in_flight() != 0) {
      return;
    }
    if (!is_at_end_) {
      return take_slot() && may_spend() ? ask_page() : void();
    }
    if (is_source_bootstrapped_) {
      bootstrap_.merged.insert(peer_);
      bootstrap_.merged_bootstrapping.erase(peer_);
    } else {
      bootstrap_.merged_bootstrapping[peer_] = now_.mono_us + kSourceRetryUs;
    }
    finish(/*ok=*/true);
  }

  void ask_page() {
    FetchRange range = cursor_.range(partition_, next_id());
    range.epoch = epoch_;
    range.entries_max = kCopyPageEntriesMax;
    range.bytes_max = kCopyPageBytesMax;
    if (is_remote_) {
      range.bytes_max /= 4;  // Many partitions share the WAN.
    } else if (bootstrap_.progress.keys == 0 && peer_ == policy_.site_source(partition_)) {
      range.entries_max = 1;  // The page is discarded if the source has not finished its own copy.
    }
    expect<FetchRangeReply>(range.id, peer_, std::bind_front(&Copy::on_page, this));
    core_.ports.send(peer_, range);
  }

  void on_page(const FetchRangeReply& reply) {
    if (reply.status != FetchStatus::kOk && peer_ == policy_.site_source(partition_)) {
      // Leave the slot to other partitions, because the source may be working on those first.
      bootstrap_.retry_us = now_.mono_us + timing::kSyncRetryUs;
      return finish(/*ok=*/false);
    }
    // A source that missed a tombstone cleanup may hold deleted values whose tombstones are gone,
    // so reject it unless it is empty. An empty source may be a new replica that is itself waiting
    // for this bootstrap, so rejecting it could deadlock.
    const bool is_usable = reply.entries.empty()
                               ? reply.done
                               : reply.rounds.clean >= core_.replicas.at(partition_).mark.round;
    if ((reply.status != FetchStatus::kOk && reply.status != FetchStatus::kBootstrapping) ||
        !is_usable) {
      return finish(/*ok=*/false);
    }
    bootstrap_.log = std::max(bootstrap_.log, reply.log);
    bootstrap_.clean = std::min(bootstrap_.clean, reply.rounds.clean);
    is_source_bootstrapped_ = is_source_bootstrapped_ && reply.status == FetchStatus::kOk;
    is_at_end_ = reply.done;
    const Received store = [this](const KeyRef& key, const core::LocalKeyState& held,
                                  const State& incoming) { merge(key, held, incoming); };
    for (const RangeEntry& entry : reply.entries) {
      ++bootstrap_.progress.keys;
      spend(entropy::BackgroundBudget::kBytesPerKey);
      count(entry.key.key.size() + entry.record.size());
      if (entry.key.partition != partition_) {
        return finish(/*ok=*/false);
      }
      if (entry.is_omitted()) {
        to_pull_.emplace_back(entry.key);
      } else {
        receive(entry.key, entry.record, reply.rounds.clean, store);
      }
    }
    if (!reply.entries.empty()) {
      cursor_.seek_after(reply.entries.back().key);
    }
  }

  void pull(const KeyRef& key) {
    const auto then = awaited([this](const replica::CaughtUp& pulled, Now) {
      count(pulled.bytes);
      is_source_bootstrapped_ = is_source_bootstrapped_ && pulled.counts;
      if (!pulled.ok) {
        finish(/*ok=*/false);
      }
    });
    sync_.key_sync().pull(key, peer_, now_, then);
  }

  void count(uint64_t bytes) {
    spend(bytes);
    bootstrap_.progress.bytes += bytes;
    policy_.received_bytes_ += bytes;
  }

  ReplicaBootstrap& policy_;
  PartitionBootstrap& bootstrap_;  // It is not erased before the copy has ended.
  KeyCursor cursor_;
  bool is_at_end_ = false;
  /// Whether the source reported being fully bootstrapped in every reply so far.
  bool is_source_bootstrapped_ = true;
  std::vector<KeyHolder> to_pull_;  // The paged collections of the page that have yet to be pulled.
};

SyncProgress ReplicaBootstrap::progress(uint16_t partition) const {
  const auto found = bootstraps_.find(partition);
  return found == bootstraps_.end() ? SyncProgress{} : found->second.progress;
}

bool ReplicaBootstrap::needs_bootstrap(uint16_t partition) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.state != core::ReplicaState::kArriving && !replica.catches_up) {
    return replica.state == core::ReplicaState::kBootstrapping;
  }
  // The end of a transfer between logs changes the partition's epoch, and a move would then start
  // again.
  return core_.topology.log_groups().log(core_.topology.log_group(partition)).sources.empty();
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
  if (!core_.topology.has_cluster() || !core_.is_admitted) {
    return;
  }
  core_.replicas.visit_after_role_change(&seen_roles_, [this](uint16_t partition) {
    if (needs_bootstrap(partition)) {
      bootstraps_.try_emplace(partition);
    }
  });
  for (auto at = bootstraps_.begin(); at != bootstraps_.end();) {
    auto& [partition, bootstrap] = *at;
    const bool is_idle = bootstrap.progress.source == 0;
    if (is_idle && !needs_bootstrap(partition)) {
      at = bootstraps_.erase(at);
      continue;
    }
    // A bootstrap that has merged a source may only be waiting for the log, which needs no slot.
    if (is_idle && now.mono_us >= bootstrap.retry_us &&
        (!bootstrap.merged.empty() || sync_.has_slot(Reason::kBootstrap))) {
      resume(partition, bootstrap, now);
    }
    ++at;
  }
}

/// Completes the bootstrap, or starts to copy from its next source.
void ReplicaBootstrap::resume(uint16_t partition, PartitionBootstrap& bootstrap, Now now) {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.missed_round != 0 || !replica.knows_round) {
    // Wait until the replica's outdated data is erased and it has learned the number of the
    // latest tombstone cleanup, which it needs to recognize outdated sources.
    return;
  }
  if (bootstrap.actor != replica.actor || bootstrap.epoch != core_.topology.epoch(partition)) {
    // The replica has lost data again, or the partition may have different replicas now, so the
    // sources merged so far no longer count.
    bootstrap.merged.clear();
    bootstrap.merged_bootstrapping.clear();
    bootstrap.log = {};
    bootstrap.clean = bootstrap.actor != replica.actor ? ~Round{0} : bootstrap.clean;
    bootstrap.actor = replica.actor;
    bootstrap.epoch = core_.topology.epoch(partition);
  }
  // With sloppy quorums, an acknowledged write may be on fewer than W replicas, so copy from every
  // reachable replica.
  const bool wants_all = core_.topology.quorum_of_any().is_sloppy(/*is_versioned=*/true) &&
                         replica.state == core::ReplicaState::kBootstrapping &&
                         next_source(partition, bootstrap, 0) != 0;
  if (is_complete(partition, bootstrap) && !wants_all) {
    // Wait for the log to catch up. Otherwise this replica could help to elect a leader that lacks
    // committed entries.
    if (core_.logs->has_reached(partition, bootstrap.log, now)) {
      complete(partition, bootstrap);
      bootstrap = {};
    }
    return;
  }
  if (!sync_.has_slot(Reason::kBootstrap)) {
    return;
  }
  bootstrap.progress.source = bootstrap.last_source =
      next_source(partition, bootstrap, now.mono_us);
  if (bootstrap.progress.source == 0) {
    bootstrap.retry_us = now.mono_us + kStuckPollUs;
    return;
  }
  const auto done = [this, partition, &bootstrap](const SyncResult& result, Now later) {
    bootstrap.progress.source = 0;
    if (result.ok && needs_bootstrap(partition)) {  // After a failure, the next tick tries again.
      resume(partition, bootstrap, later);
    }
  };
  sync_.start(std::make_shared<Copy>(*this, partition, bootstrap), done, now);
}

void ReplicaBootstrap::complete(uint16_t partition, const PartitionBootstrap& bootstrap) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  KINDRED_ASSERT(replica.is_assigned() && bootstrap.progress.source == 0,
                 "A bootstrap finishes only after its last copy, and only for a current replica.");
  replica.state = core::ReplicaState::kBootstrapped;
  replica.catches_up = false;
  core_.replicas.note_role_change();
  const bool has_merged = !bootstrap.merged.empty() || !bootstrap.merged_bootstrapping.empty();
  if (has_merged) {
    // The replica now has all of its sources' deletions, so it is as up to date with tombstone
    // cleanup as they are.
    replica.mark.clean = std::max(replica.mark.clean, bootstrap.clean);
  }
  const bool has_lacked = std::exchange(replica.lacks_records, false);
  if (has_merged || has_lacked) {
    core_.round_marks.save(partition, replica.mark);
  }
  ++core_.metrics.bootstrapped_replicas;
  core_.ports.replicas_changed();
}

}  // namespace kindred::sync
