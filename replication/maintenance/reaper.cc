#include "replication/maintenance/reaper.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/causal/write.h"
#include "replication/core/deadlines.h"
#include "replication/core/store/local_key_state.h"
#include "replication/core/tombstone_grace.h"

namespace kindred::maintenance {

namespace {

// The maximum number of keys removed in one tombstone cleanup round (one vote of the replicas). It
// is small so that cleanup does not delay client requests.
constexpr size_t kItemsMax = 64;
constexpr uint32_t kPageEntriesMax = 256;
constexpr uint32_t kCacheItemBytesMax = 1U << 20;
constexpr uint64_t kAnswerWithinUs = 2'000'000;
constexpr uint64_t kShareWithinUs = 30'000'000;  // Large collections may have to be reconciled.
constexpr uint64_t kResendCommitUs = timing::kBackgroundResendUs;
constexpr uint64_t kIdleMsMax = 24ULL * 3600 * 1000;

// A cache can create a tombstone for every write. Its rounds are therefore larger and more
// frequent, and are paced by the number of tombstones instead of the background budget.
constexpr uint32_t kCacheItemsMax = 512;
constexpr size_t kCacheRoundsAtOnce = 8;
constexpr uint64_t kCacheCycleUs = 3'000'000;
// A cache's scan may read this many records for each one that it can expect to remove, and one more
// for each interval that has passed since the partition's last scan.
constexpr uint64_t kScannedPerReaped = 5;
constexpr uint64_t kUsPerScannedRecord = 10'000;

/// A small key that clients no longer see is left until it is reaped as a whole.
bool needs_fold(const core::VisitedKey& key, Now now) {
  return key.stats().needs_folding &&
         (key.entry.file != 0 || key.state.has_live_sibling(now.cluster_ms));
}

}  // namespace

bool Reaper::has_active_round() const {
  return is_cycle_ && std::ranges::any_of(rounds_, [](const ActiveRound& batch) {
           return batch.phase != Phase::kIdle;
         });
}

void Reaper::start_cycle(Now now) {
  if (is_cycle_ && !is_cache()) {
    return;
  }
  // Stop ignoring incoming copies of recently removed tombstones. If one survived a crash on some
  // replica, it may now spread again and be removed by a later cleanup.
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core_.replicas.at(static_cast<uint16_t>(p)).reaped.clear();
  }
  queue_due_partitions(now);
}

void Reaper::queue_due_partitions(Now now) {
  if (!core_.topology.has_cluster() || core_.draining || is_cycle_) {
    return;
  }
  cycle_began_us_ = now.mono_us;
  waiting_ = 0;
  held_up_by_ = 0;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (core_.topology.is_mine(partition) && is_due(partition, now)) {
      due_.push_back(partition);
    }
  }
  is_cycle_ = true;
  resume(now);
}

/// A replica that refuses writes would not find the keys that it has missed. Two nodes may briefly
/// both coordinate, which is safe because no replica votes for a round below its last vote.
bool Reaper::coordinates(uint16_t partition) const {
  const auto owners = core_.topology.owners(partition);
  const auto first = std::ranges::find_if_not(
      owners, [this](NodeId node) { return core_.topology.refuses_writes(node); });
  return !owners.empty() && (first != owners.end() ? *first : owners.front()) == core_.self;
}

/// Returns whether this node coordinates the partition's tombstone cleanup and may have something
/// to remove.
bool Reaper::is_due(uint16_t partition, Now now) {
  if (!coordinates(partition) || (is_cache() && !is_worth_scanning(partition, now))) {
    return false;
  }
  core::LocalReplica& replica = core_.replicas.at(partition);
  if (const auto found = passes_.find(partition); found != passes_.end()) {
    const Pass& pass = found->second;
    const bool is_paused = !is_cache() && now.mono_us < pass.paused_until_us;
    // A cache creates tombstones behind the scan all the time, and `dead_left` includes them.
    const uint64_t known_dead = is_cache() ? pass.in_grace : pass.dead_left;
    const bool idles = now.mono_us < pass.idles_until_us &&
                       replica.count.dead(now.cluster_ms) == known_dead &&
                       replica.count.crowded() <= pass.crowded_left;
    if ((is_paused || idles) && !reaps_early(partition, now)) {
      return false;
    }
  }
  // Normally the key counts show whether a scan is worthwhile. A quarantined record or failed write
  // can make them wrong until the next restart, so in that case scan once per grace period
  // regardless.
  const bool is_counted =
      core_.metrics.quarantined_records == 0 && core_.metrics.storage_failures == 0;
  return replica.state != core::ReplicaState::kNone && replica.is_counted &&
         (!is_counted || replica.count.dead(now.cluster_ms) != 0 || replica.count.crowded() != 0);
}

/// Returns whether the disk is full, or dead keys make up most of a partition, as they soon do
/// under a job queue. Reaping them early lets the disk space and the cost of scans follow the live
/// keys.
bool Reaper::reaps_early(uint16_t partition, Now now) {
  constexpr uint64_t kDeadKeysMin = 32;  // Fewer do not pay for a round.
  core::ReplicaKeyCounts& count = core_.replicas.at(partition).count;
  const bool only_tombstones = core_.topology.cluster().keeps_expired_data();
  uint64_t dead = 0;
  count.for_each([&](DatabaseId, core::LiveCount& one) {
    dead += only_tombstones ? one.by_siblings()[0] : one.dead(now.cluster_ms);
  });
  return dead >= (core_.storage.uses_reserve ? 1 : count.live(now.cluster_ms) + kDeadKeysMin);
}

/// Returns whether a cache's partition has gathered enough dead keys, or rested long enough, to pay
/// for reading all its records.
bool Reaper::is_worth_scanning(uint16_t partition, Now now) {
  const auto [found, is_new] = passes_.try_emplace(partition);
  Pass& pass = found->second;
  pass.scanned_us = is_new ? now.mono_us : pass.scanned_us;
  core::ReplicaKeyCounts& count = core_.replicas.at(partition).count;
  const uint64_t dead = count.dead(now.cluster_ms);
  const uint64_t removable = dead - std::min(dead, pass.in_grace);
  return pass.is_begun ||
         count.live(now.cluster_ms) + dead <=
             removable * kScannedPerReaped + (now.mono_us - pass.scanned_us) / kUsPerScannedRecord;
}

void Reaper::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  if (is_cache() && now.mono_us >= cycle_began_us_ + kCacheCycleUs) {
    queue_due_partitions(now);
  }
  for (ActiveRound& batch : rounds_) {
    advance(batch, now);
  }
  resume(now);
}

void Reaper::advance(ActiveRound& batch, Now now) {
  if (batch.phase == Phase::kScanning && !batch.scanner.is_reading()) {
    read_page(batch, now);
  }
  if (batch.phase != Phase::kIdle && now.mono_us > batch.deadline_us) {
    stop_waiting(batch, batch.waiting.empty() ? core_.self : batch.waiting.front(), now);
  } else if (batch.phase == Phase::kAnnouncing && now.mono_us >= batch.resend_at_us) {
    // A replica that misses the commit keeps the tombstones and may spread them again.
    send_calls(batch, now);
  }
}

/// Ends a round for which a node has not replied. That is safe even after the commit. The node's
/// vote showed that it has the deletions, and it learns of the commit from the next message about
/// the partition.
void Reaper::stop_waiting(ActiveRound& batch, NodeId node, Now now) {
  batch.folds.clear();
  batch.phase == Phase::kAnnouncing ? finish_round(batch, now) : give_up(batch, node);
}

void Reaper::resume(Now now) {
  const size_t concurrent = core_.topology.farthest_us() != 0 ? rounds_.size()
                            : is_cache()                      ? kCacheRoundsAtOnce
                                                              : 1;
  for (ActiveRound& batch : std::span(rounds_).first(concurrent)) {
    while (batch.phase == Phase::kIdle && !due_.empty()) {
      const uint16_t partition = due_.front();
      due_.pop_front();
      // Keep all tombstones during a key migration. A tombstone in the key's new slot stops the
      // migration from restoring the deleted key from its old slot.
      if (!core_.topology.cluster().key_migration.is_under_way()) {
        begin(batch, partition, now);
      }
    }
  }
  if (is_cycle_ && !has_active_round()) {
    is_cycle_ = false;
    core_.metrics.reap_waiting = waiting_;
    core_.metrics.reap_held_up_by = held_up_by_;
  }
}

/// Returns a node that blocks tombstone cleanup, or 0. Every cluster member must be up, because all
/// replicas must vote and every member must confirm that it holds no hints for the partition.
NodeId Reaper::find_blocking_node(uint16_t partition) const {
  if (core_.topology.is_moving(partition) || !core_.replicas.serves(partition) ||
      core_.replicas.at(partition).catches_up) {
    return core_.self;
  }
  for (const membership::Member& member : core_.topology.cluster().members) {
    if (!core_.topology.is_up(member.id)) {
      return member.id;
    }
  }
  return 0;
}

void Reaper::begin(ActiveRound& batch, uint16_t partition, Now now) {
  if (const NodeId missing = find_blocking_node(partition); missing != 0) {
    ++waiting_;
    held_up_by_ = missing;
    return;
  }
  batch = ActiveRound{};
  batch.phase = Phase::kScanning;
  batch.partition = partition;
  batch.epoch = core_.topology.epoch(partition);
  batch.config_version = core_.topology.cluster_config_version();
  batch.actor = core_.replicas.at(partition).actor;
  batch.deadline_us = now.mono_us + kAnswerWithinUs;
  Pass& pass = passes_[partition];
  if (!pass.is_begun) {
    pass = Pass{};
    pass.is_begun = true;
    pass.is_early = reaps_early(partition, now);
    pass.scanned_us = now.mono_us;
  }
  batch.is_large = is_cache() || pass.is_early;
  batch.scanner.start(core_, partition, pass.cursor);
}

/// Returns whether the configuration and the local replica are unchanged since the cleanup of this
/// batch of tombstones began.
bool Reaper::is_round_current(const ActiveRound& batch) const {
  const core::LocalReplica& replica = core_.replicas.at(batch.partition);
  return core_.topology.epoch(batch.partition) == batch.epoch &&
         core_.topology.cluster_config_version() == batch.config_version &&
         core_.replicas.serves(batch.partition) && replica.actor == batch.actor;
}

void Reaper::read_page(ActiveRound& batch, Now now) {
  core::ScanOptions options{.entries_max = kCacheItemsMax};
  if (!is_cache()) {
    options.work = entropy::BackgroundWork::kReaping;
  }
  if (!batch.is_large) {
    options.entries_max = passes_[batch.partition].is_dense ? kItemsMax : kPageEntriesMax;
  }
  batch.deadline_us = now.mono_us + kAnswerWithinUs;
  batch.scanner.read(options, now, [this, &batch](const core::ScannedPage& page, Now later) {
    take_page(batch, page, later);
    resume(later);
  });
}

void Reaper::take_page(ActiveRound& batch, const core::ScannedPage& page, Now now) {
  if (!page.ok || (page.entries.empty() && !page.is_last) || !is_round_current(batch)) {
    return give_up(batch, core_.self);
  }
  // Shrinking a counter (see CounterFolder) requires every replica to store its latest state.
  const bool may_fold =
      std::ranges::none_of(core_.topology.owners(batch.partition),
                           [this](NodeId node) { return core_.topology.refuses_writes(node); });
  batch.is_last = batch.scanner.visit(page, [&](const core::VisitedKey& key) {
    if (is_full(batch)) {
      return false;
    }
    std::optional<Item> item = reap_candidate(key, now);
    if ((!item || !item->is_drop) && needs_fold(key, now)) {
      passes_[batch.partition].next_due_ms = 0;  // A later scan removes the resets of the fold.
      if (may_fold && folder_.has_room()) {
        batch.folds.push_back({KeyHolder(key.entry.key), key.state.context});
      }
    } else if (item) {
      batch.item_bytes += item->bytes;
      batch.items.push_back(std::move(*item));
    }
    return true;
  });
  passes_[batch.partition].is_dense = !batch.items.empty();
  if (!batch.is_last && !is_full(batch)) {
    return;  // The next tick continues the scan.
  }
  if (!batch.folds.empty()) {
    return share_counters(batch, now);
  }
  if (batch.items.empty()) {
    return finish_round(batch, now);
  }
  prepare(batch, now);
}

void Reaper::share_counters(ActiveRound& batch, Now now) {
  // A round fails if the replicas agree on none of its items, as they never do on a busy key.
  std::erase_if(batch.items, [](const Item& item) { return !item.is_drop; });
  batch.phase = Phase::kSharing;
  batch.request = core::counted_id(core_.config.shard_index, core::IdKind::kReap, ++counter_);
  batch.deadline_us = now.mono_us + kShareWithinUs;
  batch.shared_ms = now.cluster_ms - core_.config.request_timeout_ms - core_.config.clock_error_ms;
  const std::vector<CounterFolder::Candidate> keys = batch.folds;
  folder_.share(keys, now, [this, &batch, request = batch.request](bool ok, Now later) {
    if (batch.request != request) {
      return;
    }
    if (!ok || !is_round_current(batch)) {
      return give_up(batch, core_.self);
    }
    prepare(batch, later);
  });
}

bool Reaper::is_full(const ActiveRound& batch) const {
  if (batch.folds.size() >= kItemsMax) {
    return true;
  }
  return batch.is_large
             ? batch.items.size() >= kCacheItemsMax || batch.item_bytes >= kCacheItemBytesMax
             : batch.items.size() >= kItemsMax;
}

/// Returns how long a tombstone is kept.
uint64_t Reaper::grace_ms(const KeyRef& key, const State& state) const {
  if (is_evicted(state)) {
    return std::min(core_.config.tombstone_grace_ms, core::kEvictedGraceMs);
  }
  // A day's invalidations could outweigh the cache that they belong to.
  const bool is_brief = core::is_cached(core_.config, core_.topology.cluster().keyspaces, key.key);
  return is_brief ? core::expired_grace_ms(core_.config) : core_.config.tombstone_grace_ms;
}

/// Returns an item if the key needs cleanup: it has been deleted or expired for the grace period,
/// or its version vector has too many obsolete entries.
std::optional<Reaper::Item> Reaper::reap_candidate(const core::VisitedKey& key, Now now) {
  const RangeEntry& entry = key.entry;
  const State& state = key.state;
  const core::KeyStats mark = key.stats();
  if (!mark.written) {
    return std::nullopt;
  }
  uint64_t dead_since_ms = stamp_unix_ms(state.highest_stamp());
  if (mark.live) {
    dead_since_ms =
        mark.expiry_time_ms == 0 ? UINT64_MAX : std::max(dead_since_ms, mark.expiry_time_ms);
    if (core_.topology.cluster().keeps_expired_data()) {
      dead_since_ms = std::max(dead_since_ms, now.cluster_ms + 1);
    }
  }
  Pass& pass = passes_[entry.key.partition];
  const uint64_t kept_ms =
      std::min(mark.live ? core::expired_grace_ms(core_.config) : grace_ms(entry.key, state),
               pass.is_early ? core::kEarlyGraceMs : UINT64_MAX);
  const uint64_t due_ms =
      dead_since_ms > UINT64_MAX - kept_ms ? UINT64_MAX : dead_since_ms + kept_ms;
  const bool is_drop = due_ms <= now.cluster_ms;
  if (!is_drop) {
    pass.next_due_ms = std::min(pass.next_due_ms, due_ms);
    pass.in_grace += dead_since_ms <= now.cluster_ms && kept_ms > core::kEvictedGraceMs ? 1 : 0;
  }
  if (!is_drop && !mark.needs_pruning) {
    return std::nullopt;
  }
  Item item;
  item.key.assign(entry.key);
  item.digest = mark.digest;
  item.highest = state.highest_stamp();
  item.is_drop = is_drop;
  item.bytes = mark.size.bytes;
  return item;
}

void Reaper::prepare(ActiveRound& batch, Now now) {
  const core::RoundMark& mark = core_.replicas.at(batch.partition).mark;
  batch.base = mark.round;
  // Each batch of tombstones is removed in a round that is identified by a timestamp. Choose one
  // above those of all earlier rounds and all data being removed, so that any version with a higher
  // timestamp is known to be unaffected.
  Stamp above = std::max({mark.clean, mark.round, mark.hint_round_min, highest_seen_});
  for (const Item& item : batch.items) {
    above = std::max(above, item.highest);
  }
  batch.round = core_.clock.next(now.cluster_ms, above);
  if (batch.round == 0 || !core_.round_marks.is_credible(batch.round)) {
    return give_up(batch, core_.self);
  }
  auto owners = core_.topology.owners(batch.partition);
  call(batch, Phase::kPreparing, owners, now);
}

/// Starts a phase by sending its request to all `nodes`, which may include this node.
void Reaper::call(ActiveRound& batch, Phase phase, std::span<const NodeId> nodes, Now now) {
  batch.phase = phase;
  batch.request = core::counted_id(core_.config.shard_index, core::IdKind::kReap, ++counter_);
  batch.deadline_us = now.mono_us + kAnswerWithinUs + core_.topology.farthest_us();
  batch.waiting.assign(nodes.begin(), nodes.end());
  send_calls(batch, now);
}

/// Sends the current phase's request to the nodes that have not replied.
void Reaper::send_calls(ActiveRound& batch, Now now) {
  const Phase phase = batch.phase;
  batch.resend_at_us = now.mono_us + kResendCommitUs + core_.topology.farthest_us();
  RoundCall message;
  message.id = batch.request;
  message.part = phase == Phase::kPreparing       ? RoundStep::kPrepare
                 : phase == Phase::kBlockingHints ? RoundStep::kFenceHints
                 : phase == Phase::kConfirming    ? RoundStep::kConfirm
                                                  : RoundStep::kCommit;
  message.epoch = batch.epoch;
  message.config_version = batch.config_version;
  message.partition = batch.partition;
  message.round = batch.round;
  message.base = batch.base;
  std::vector<ReapItem> items;
  for (const Item& item : batch.items) {
    if (phase == Phase::kConfirming || phase == Phase::kBlockingHints || item.is_agreed) {
      items.push_back({item.key.ref(), item.digest, item.is_drop});
    }
  }
  message.items = items;
  if (message.part == RoundStep::kCommit) {
    message.in_use = batch.in_use;
  }
  for (const NodeId node : batch.waiting) {
    if (node != core_.self) {
      core_.ports.send(node, message);
    }
  }
  // The local voter comes last, because its reply may arrive at once and end the round.
  if (std::ranges::count(batch.waiting, core_.self) != 0) {
    voter_.on_call(core_.self, message, now);
  }
}

void Reaper::on_reply(NodeId from, const RoundReply& reply, Now now) {
  const auto found = std::ranges::find(rounds_, reply.id, &ActiveRound::request);
  if (found == rounds_.end() || std::erase(found->waiting, from) == 0) {
    return;
  }
  ActiveRound& batch = *found;
  if (core_.round_marks.is_credible(reply.rounds.clean)) {
    highest_seen_ = std::max(highest_seen_, reply.rounds.clean);
  }
  core_.round_marks.observe_commit(batch.partition, reply.rounds.committed);
  if (batch.phase == Phase::kAnnouncing) {
    if (reply.status != RoundStatus::kOk) {
      batch.folds.clear();
    }
    if (batch.waiting.empty()) {
      finish_round(batch, now);
    }
    return resume(now);
  }
  if (reply.status != RoundStatus::kOk || !is_round_current(batch)) {
    give_up(batch, from);
  } else if (batch.phase == Phase::kPreparing) {
    take_vote(batch, from, reply);
  } else if (batch.phase == Phase::kConfirming) {
    take_confirmation(batch, from, reply);
  } else if (batch.phase == Phase::kBlockingHints) {
    spare_watched_keys(batch, reply);
  }
  if (batch.phase != Phase::kIdle && batch.waiting.empty()) {
    phase_done(batch, now);
  }
  resume(now);
}

void Reaper::take_vote(ActiveRound& batch, NodeId from, const RoundReply& reply) {
  if (reply.agreed.size() != batch.items.size()) {
    return give_up(batch, from);
  }
  for (size_t i = 0; i < batch.items.size(); ++i) {
    Item& item = batch.items[i];
    const auto vote = static_cast<Vote>(reply.agreed[i]);
    if (vote == Vote::kAbsent) {
      // A majority must hold the tombstone, so that a replica that bootstraps meanwhile copies it.
      item.is_agreed &= 2 * ++item.absences < core_.topology.owners(batch.partition).size();
      batch.absent[from].push_back(i);
    } else {
      item.is_agreed &= vote == Vote::kStored;
    }
  }
  batch.in_use.insert(std::ranges::upper_bound(batch.in_use, reply.actor), reply.actor);
  if (!batch.items.empty() && std::ranges::none_of(batch.items, &Item::is_agreed)) {
    give_up(batch, from);  // The replicas differ, so anti-entropy must run first.
  }
}

void Reaper::spare_watched_keys(ActiveRound& batch, const RoundReply& reply) {
  for (size_t i = 0; i < batch.items.size(); ++i) {
    Item& item = batch.items[i];
    item.is_watched |= i >= reply.agreed.size() || static_cast<Vote>(reply.agreed[i]) == Vote::kNo;
    item.is_agreed &= !item.is_watched;
  }
}

/// A replica without the tombstone could have received the deleted value after its vote. It now
/// rejects such data, so a key that is still absent may be removed.
void Reaper::take_confirmation(ActiveRound& batch, NodeId from, const RoundReply& reply) {
  for (const size_t index : batch.absent.at(from)) {
    batch.items[index].is_agreed &=
        index < reply.agreed.size() && static_cast<Vote>(reply.agreed[index]) == Vote::kAbsent;
  }
}

void Reaper::phase_done(ActiveRound& batch, Now now) {
  KINDRED_ASSERT(
      batch.waiting.empty() && is_round_current(batch),
      "Tombstone cleanup advances only if all nodes agreed under one cluster configuration.");
  switch (batch.phase) {
    case Phase::kPreparing: {
      std::vector<NodeId> members;
      for (const membership::Member& member : core_.topology.cluster().members) {
        members.push_back(member.id);
      }
      return call(batch, Phase::kBlockingHints, members, now);
    }
    case Phase::kBlockingHints:
      if (!batch.absent.empty()) {
        std::vector<NodeId> nodes;
        for (const auto& [node, indexes] : batch.absent) {
          nodes.push_back(node);
        }
        return call(batch, Phase::kConfirming, nodes, now);
      }
      [[fallthrough]];
    case Phase::kConfirming: {
      // Commit locally first. The removal of these tombstones is final once this replica has stored
      // the cleanup round's number.
      const NodeId own[] = {core_.self};
      return call(batch, Phase::kCommitting, own, now);
    }
    case Phase::kCommitting: {
      ++core_.metrics.reap_rounds;
      const auto owners = core_.topology.owners(batch.partition);
      std::vector<NodeId> others(owners.begin(), owners.end());
      std::erase(others, core_.self);
      if (others.empty()) {
        return finish_round(batch, now);
      }
      return call(batch, Phase::kAnnouncing, others, now);
    }
    case Phase::kAnnouncing:  // on_reply() ends this phase itself.
    case Phase::kIdle:
    case Phase::kScanning:
    case Phase::kSharing:
      return;
  }
}

void Reaper::give_up(ActiveRound& batch, NodeId because_of) {
  ++waiting_;
  held_up_by_ = because_of;
  Pass& pass = passes_[batch.partition];
  pass.next_due_ms = 0;  // The next scan of the partition retries these keys.
  pass.is_begun = !batch.is_last;
  // Continue after those keys, so that they do not block the rest of the partition.
  pass.cursor = batch.scanner.cursor();
  batch = ActiveRound{};
}

void Reaper::finish_round(ActiveRound& batch, Now now) {
  Pass& pass = passes_[batch.partition];
  pass.is_begun = !batch.is_last;
  pass.cursor = batch.scanner.cursor();
  const bool all_agreed = std::ranges::all_of(batch.items, &Item::is_agreed);
  pass.next_due_ms = all_agreed ? pass.next_due_ms : 0;
  if (batch.is_last) {
    const uint64_t due_in_ms =
        pass.next_due_ms > now.cluster_ms ? pass.next_due_ms - now.cluster_ms : 0;
    const uint64_t idles_ms = std::min({due_in_ms, core_.config.tombstone_grace_ms, kIdleMsMax});
    // Replicas soon agree again, whereas a WATCH can last for any time.
    const bool pauses = std::ranges::all_of(
        batch.items, [](const Item& item) { return item.is_agreed || item.is_watched; });
    pass.paused_until_us =
        pauses ? now.mono_us + core::expired_grace_ms(core_.config) * core::kUsPerMs : 0;
    pass.idles_until_us = now.mono_us + idles_ms * core::kUsPerMs;
    pass.scanned_us = now.mono_us;
    pass.dead_left = core_.replicas.at(batch.partition).count.dead(now.cluster_ms);
    pass.crowded_left = core_.replicas.at(batch.partition).count.crowded();
  } else {
    due_.push_back(batch.partition);
  }
  for (const CounterFolder::Candidate& key : batch.folds) {
    const bool drops_expired = !core_.topology.cluster().keeps_expired_data();
    folder_.fold(key, batch.in_use, drops_expired ? batch.shared_ms : 0, now);
  }
  batch = ActiveRound{};
}

void Reaper::config_changed() {
  for (auto& [partition, pass] : passes_) {
    pass.paused_until_us = 0;
    pass.idles_until_us = 0;
  }
}

void Reaper::on_peer_down(NodeId peer, Now now) {
  for (ActiveRound& batch : rounds_) {
    if (std::ranges::find(batch.waiting, peer) != batch.waiting.end()) {
      stop_waiting(batch, peer, now);
    }
  }
  resume(now);
}

}  // namespace kindred::maintenance
