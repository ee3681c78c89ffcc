#include "replication/repair/reaping/reaper.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/core/deadlines.h"
#include "replication/core/store/local_key_state.h"

namespace kindred::repair {

namespace {

// The maximum number of keys removed in one tombstone cleanup round (one vote of the replicas). It
// is small so that cleanup does not delay client requests.
constexpr size_t kItemsMax = 64;
constexpr uint32_t kPageEntriesMax = 256;
constexpr uint32_t kPageBytesMax = 1U << 20;
constexpr uint64_t kAnswerWithinUs = 2'000'000;
constexpr uint64_t kResendCommitUs = 200'000;
// The upper limit on the grace period before an expired key is removed. It is short because the
// key's value still uses space. The same period separates two full scans of a replica.
constexpr uint64_t kExpiredGraceMsMax = 60'000;
constexpr uint64_t kIdleMsMax = 24ULL * 3600 * 1000;

}  // namespace

uint64_t Reaper::next_id() {
  return core::counted_id(core_.config.shard_index, core::IdKind::kReap, ++counter_);
}

bool Reaper::active() const {
  return active_round_.phase != Phase::kIdle || !due_.empty() || voter_.active() ||
         lookup_.active() || eraser_.active();
}

void Reaper::start_cycle(Now now) {
  if (!core_.topology.has_cluster() || core_.draining || is_cycle_) {
    return;
  }
  waiting_ = 0;
  held_up_by_ = 0;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    // Stop ignoring incoming copies of recently removed tombstones. If one survived a crash on some
    // replica, it may now spread again and be removed by a later cleanup.
    core_.replicas.at(partition).reaped.clear();
    if (core_.topology.is_mine(partition) && is_due(partition, now)) {
      due_.push_back(partition);
    }
  }
  is_cycle_ = true;
  resume(now);
}

/// Returns whether this node coordinates the partition's tombstone cleanup and may have something
/// to remove.
bool Reaper::is_due(uint16_t partition, Now now) {
  const auto owners = core_.topology.owners(partition);
  if (owners.empty() || owners.front() != core_.self) {
    return false;
  }
  core::LocalReplica& replica = core_.replicas.at(partition);
  if (const auto found = passes_.find(partition); found != passes_.end()) {
    const Pass& pass = found->second;
    const bool is_paused = now.mono_us < pass.paused_until_us;
    const bool idles =
        now.mono_us < pass.idles_until_us && replica.count.dead(now.cluster_ms) == pass.dead_left;
    if (is_paused || idles) {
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

void Reaper::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  eraser_.tick();
  lookup_.tick(now);
  if (active_round_.phase == Phase::kScanning && active_round_.request == 0) {
    if (core_.budget.may_begin(entropy::BackgroundWork::kReaping, now.mono_us)) {
      read_page(now);
    } else {
      active_round_.deadline_us = now.mono_us + kAnswerWithinUs;
    }
  }
  if (active_round_.phase == Phase::kAnnouncing) {
    resend_commit(now);
  } else if (active_round_.phase != Phase::kIdle && now.mono_us > active_round_.deadline_us) {
    give_up(active_round_.waiting.empty() ? core_.self : active_round_.waiting.front());
  }
  resume(now);
}

void Reaper::resume(Now now) {
  while (active_round_.phase == Phase::kIdle && !due_.empty()) {
    const uint16_t partition = due_.front();
    due_.pop_front();
    // Keep all tombstones during a key migration. A tombstone in the key's new slot stops the
    // migration from restoring the deleted key from its old slot.
    if (!core_.topology.cluster().key_migration.is_under_way()) {
      begin(partition, now);
    }
  }
  if (is_cycle_ && active_round_.phase == Phase::kIdle) {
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

void Reaper::begin(uint16_t partition, Now now) {
  if (const NodeId missing = find_blocking_node(partition); missing != 0) {
    ++waiting_;
    held_up_by_ = missing;
    return;
  }
  active_round_ = ActiveRound{};
  active_round_.phase = Phase::kScanning;
  active_round_.partition = partition;
  active_round_.epoch = core_.topology.epoch(partition);
  active_round_.config_version = core_.topology.cluster_config_version();
  active_round_.actor = core_.replicas.at(partition).actor;
  active_round_.deadline_us = now.mono_us + kAnswerWithinUs;
  Pass& pass = passes_[partition];
  if (!pass.is_begun) {
    pass = Pass{};
    pass.is_begun = true;
    pass.cursor.seek_to_first(partition, core_.topology.partitions());
  }
  active_round_.cursor = pass.cursor;
}

/// Returns whether the configuration and the local replica are unchanged since the cleanup of this
/// batch of tombstones began.
bool Reaper::is_round_current() const {
  const core::LocalReplica& replica = core_.replicas.at(active_round_.partition);
  return core_.topology.epoch(active_round_.partition) == active_round_.epoch &&
         core_.topology.cluster_config_version() == active_round_.config_version &&
         core_.replicas.serves(active_round_.partition) && replica.actor == active_round_.actor;
}

void Reaper::read_page(Now now) {
  FetchRange range = active_round_.cursor.range(active_round_.partition, next_id());
  range.entries_max = passes_[active_round_.partition].is_dense ? kItemsMax : kPageEntriesMax;
  range.bytes_max = kPageBytesMax;
  range.values_wanted = false;
  active_round_.request = range.id;
  active_round_.deadline_us = now.mono_us + kAnswerWithinUs;
  core_.ports.read_range(range, range.id);
}

void Reaper::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                           Now now) {
  if (eraser_.awaits_range(id)) {
    eraser_.on_range_read(ok, entries, done, now);
  } else if (id == active_round_.request && active_round_.phase == Phase::kScanning) {
    active_round_.request = 0;
    take_page(ok, entries, done, now);
    resume(now);
  }
}

void Reaper::take_page(bool ok, std::span<const RangeEntry> entries, bool done, Now now) {
  if (!ok || (entries.empty() && !done) || !is_round_current()) {
    return give_up(core_.self);
  }
  core_.budget.spend(entropy::BackgroundWork::kReaping,
                     entries.size() * entropy::BackgroundBudget::kBytesPerKey);
  size_t taken = 0;
  while (taken < entries.size() && active_round_.items.size() < kItemsMax) {
    if (std::optional<Item> item = reap_candidate(entries[taken], now); item) {
      active_round_.items.push_back(std::move(*item));
    }
    ++taken;
  }
  if (taken != 0) {
    active_round_.cursor.seek_after(entries[taken - 1].key);
  }
  passes_[active_round_.partition].is_dense = !active_round_.items.empty();
  active_round_.is_last = done && taken == entries.size();
  if (!active_round_.is_last && active_round_.items.size() < kItemsMax) {
    return;  // The next tick continues the scan.
  }
  if (active_round_.items.empty()) {
    return finish_round(now);
  }
  prepare(now);
}

uint64_t Reaper::expired_grace_ms() const {
  return std::min(core_.config.tombstone_grace_ms, kExpiredGraceMsMax);
}

/// Returns an item if the key needs cleanup: it has been deleted or expired for the grace period,
/// or its version vector has too many obsolete entries.
std::optional<Reaper::Item> Reaper::reap_candidate(const RangeEntry& entry, Now now) {
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    return std::nullopt;  // Skip the corrupt record. The next read of the key quarantines it.
  }
  core_.topology.drop_flushed(entry.key, state);
  const core::KeyStats mark = core::key_stats(entry, state);
  if (!mark.written) {
    return std::nullopt;
  }
  uint64_t dead_since_ms = stamp_unix_ms(state.highest_stamp());
  if (mark.live) {
    dead_since_ms =
        mark.expiry_time_ms == 0 ? UINT64_MAX : std::max(dead_since_ms, mark.expiry_time_ms);
  }
  const uint64_t grace_ms = mark.live ? expired_grace_ms() : core_.config.tombstone_grace_ms;
  const uint64_t due_ms =
      dead_since_ms > UINT64_MAX - grace_ms ? UINT64_MAX : dead_since_ms + grace_ms;
  const bool is_drop = due_ms <= now.cluster_ms;
  if (!is_drop) {
    uint64_t& next_ms = passes_[entry.key.partition].next_due_ms;
    next_ms = std::min(next_ms, due_ms);
  }
  if (!is_drop && !mark.needs_pruning) {
    return std::nullopt;
  }
  Item item;
  item.key.assign(entry.key);
  item.digest = mark.digest;
  item.highest = state.highest_stamp();
  item.is_drop = is_drop;
  return item;
}

void Reaper::prepare(Now now) {
  const core::RoundMark& mark = core_.replicas.at(active_round_.partition).mark;
  active_round_.base = mark.round;
  // Each batch of tombstones is removed in a round that is identified by a timestamp. Choose one
  // above those of all earlier rounds and all data being removed, so that any version with a higher
  // timestamp is known to be unaffected.
  Stamp above = std::max({mark.clean, mark.round, mark.hint_round_min, highest_seen_});
  for (const Item& item : active_round_.items) {
    above = std::max(above, item.highest);
  }
  active_round_.round = core_.clock.next(now.cluster_ms, above);
  if (active_round_.round == 0 || !core_.round_marks.is_credible(active_round_.round)) {
    return give_up(core_.self);
  }
  auto owners = core_.topology.owners(active_round_.partition);
  call(Phase::kPreparing, owners, now);
}

/// Starts a phase by sending its request to all `nodes`, which may include this node.
void Reaper::call(Phase phase, std::span<const NodeId> nodes, Now now) {
  active_round_.phase = phase;
  active_round_.request = next_id();
  active_round_.deadline_us = now.mono_us + kAnswerWithinUs;
  active_round_.waiting.assign(nodes.begin(), nodes.end());
  send_calls(now);
}

/// Resends the commit until the deadline, because a replica that misses it keeps the tombstones and
/// may spread them again. Giving up is safe. The replica's vote showed that it has the deletions,
/// and it learns of the commit from the next message about the partition.
void Reaper::resend_commit(Now now) {
  if (now.mono_us > active_round_.deadline_us) {
    return finish_round(now);
  }
  if (now.mono_us >= active_round_.resend_at_us) {
    send_calls(now);
  }
}

/// Sends the current phase's request to the nodes that have not replied.
void Reaper::send_calls(Now now) {
  const Phase phase = active_round_.phase;
  active_round_.resend_at_us = now.mono_us + kResendCommitUs;
  RoundCall message;
  message.id = active_round_.request;
  message.part = phase == Phase::kPreparing       ? RoundStep::kPrepare
                 : phase == Phase::kBlockingHints ? RoundStep::kFenceHints
                                                  : RoundStep::kCommit;
  message.epoch = active_round_.epoch;
  message.config_version = active_round_.config_version;
  message.partition = active_round_.partition;
  message.round = active_round_.round;
  message.base = active_round_.base;
  std::vector<ReapItem> items;
  for (const Item& item : active_round_.items) {
    if (item.is_agreed && phase != Phase::kBlockingHints) {
      items.push_back({item.key.ref(), item.digest, item.is_drop});
    }
  }
  message.items = items;
  if (message.part == RoundStep::kCommit) {
    message.in_use = active_round_.in_use;
  }
  const std::vector<NodeId> asked = active_round_.waiting;
  for (const NodeId node : asked) {
    if (node == core_.self) {
      voter_.on_call(node, message, now);
    } else {
      core_.ports.send(node, message);
    }
  }
  process_local_replies(now);
}

/// Processes the local voter's replies to this node's requests.
void Reaper::process_local_replies(Now now) {
  for (RoundVoter::OwnReply& own : voter_.take_own_replies()) {
    own.reply.agreed = own.agreed;
    on_reply(core_.self, own.reply, now);
  }
}

void Reaper::on_call(NodeId from, const RoundCall& message, Now now) {
  voter_.on_call(from, message, now);
}

void Reaper::on_stored(uint64_t id, bool ok, Now now) {
  if (core::TableId::kind_of(id) == core::IdKind::kReap) {
    eraser_.on_stored(id, ok);
    return;
  }
  voter_.on_stored(id, ok, now);
  process_local_replies(now);
}

void Reaper::on_reply(NodeId from, const RoundReply& reply, Now now) {
  if (lookup_.on_reply(reply, now)) {
    return;
  }
  const auto it = std::ranges::find(active_round_.waiting, from);
  if (active_round_.phase == Phase::kIdle || reply.id != active_round_.request ||
      it == active_round_.waiting.end()) {
    return;
  }
  active_round_.waiting.erase(it);
  if (core_.round_marks.is_credible(reply.rounds.clean)) {
    highest_seen_ = std::max(highest_seen_, reply.rounds.clean);
  }
  core_.round_marks.observe_commit(active_round_.partition, reply.rounds.committed);
  if (active_round_.phase == Phase::kAnnouncing) {
    if (active_round_.waiting.empty()) {
      finish_round(now);
    }
    return resume(now);
  }
  if (reply.status != RoundStatus::kOk || !is_round_current()) {
    give_up(from);
  } else if (active_round_.phase == Phase::kPreparing) {
    take_vote(from, reply);
  }
  if (active_round_.phase != Phase::kIdle && active_round_.waiting.empty()) {
    phase_done(now);
  }
  resume(now);
}

void Reaper::take_vote(NodeId from, const RoundReply& reply) {
  if (reply.agreed.size() != active_round_.items.size()) {
    return give_up(from);
  }
  for (size_t i = 0; i < active_round_.items.size(); ++i) {
    Item& item = active_round_.items[i];
    item.is_agreed = item.is_agreed && reply.agreed[i] != '\0';
  }
  active_round_.in_use.insert(std::ranges::upper_bound(active_round_.in_use, reply.actor),
                              reply.actor);
  if (std::ranges::none_of(active_round_.items, &Item::is_agreed)) {
    give_up(from);  // The replicas differ, so anti-entropy must run first.
  }
}

void Reaper::phase_done(Now now) {
  KINDRED_ASSERT(
      active_round_.waiting.empty() && is_round_current(),
      "Tombstone cleanup advances only if all nodes agreed under one cluster configuration.");
  switch (active_round_.phase) {
    case Phase::kPreparing: {
      std::vector<NodeId> members;
      for (const membership::Member& member : core_.topology.cluster().members) {
        members.push_back(member.id);
      }
      return call(Phase::kBlockingHints, members, now);
    }
    case Phase::kBlockingHints: {
      // Commit locally first. The removal of these tombstones is final once this replica has stored
      // the cleanup round's number.
      const NodeId own[] = {core_.self};
      return call(Phase::kCommitting, own, now);
    }
    case Phase::kCommitting: {
      ++core_.metrics.reap_rounds;
      const auto owners = core_.topology.owners(active_round_.partition);
      std::vector<NodeId> others(owners.begin(), owners.end());
      std::erase(others, core_.self);
      if (others.empty()) {
        return finish_round(now);
      }
      return call(Phase::kAnnouncing, others, now);
    }
    case Phase::kAnnouncing:  // on_reply() ends this phase itself.
    case Phase::kIdle:
    case Phase::kScanning:
      return;
  }
}

void Reaper::give_up(NodeId because_of) {
  ++waiting_;
  held_up_by_ = because_of;
  Pass& pass = passes_[active_round_.partition];
  pass.next_due_ms = 0;  // The next scan of the partition retries these keys.
  pass.is_begun = !active_round_.is_last;
  // Continue after those keys, so that they do not block the rest of the partition.
  pass.cursor = active_round_.cursor;
  active_round_ = ActiveRound{};
}

void Reaper::finish_round(Now now) {
  Pass& pass = passes_[active_round_.partition];
  pass.is_begun = !active_round_.is_last;
  pass.cursor = active_round_.cursor;
  const bool all_agreed = std::ranges::all_of(active_round_.items, &Item::is_agreed);
  pass.next_due_ms = all_agreed ? pass.next_due_ms : 0;
  if (active_round_.is_last) {
    const uint64_t due_in_ms =
        pass.next_due_ms > now.cluster_ms ? pass.next_due_ms - now.cluster_ms : 0;
    const uint64_t idles_ms = std::min({due_in_ms, core_.config.tombstone_grace_ms, kIdleMsMax});
    pass.paused_until_us = all_agreed ? now.mono_us + expired_grace_ms() * core::kUsPerMs : 0;
    pass.idles_until_us = now.mono_us + idles_ms * core::kUsPerMs;
    pass.dead_left = core_.replicas.at(active_round_.partition).count.dead(now.cluster_ms);
  } else {
    due_.push_back(active_round_.partition);
  }
  active_round_ = ActiveRound{};
}

void Reaper::config_changed() {
  for (auto& [partition, pass] : passes_) {
    pass.paused_until_us = 0;
    pass.idles_until_us = 0;
  }
}

void Reaper::on_peer_down(NodeId peer, Now now) {
  if (std::ranges::find(active_round_.waiting, peer) != active_round_.waiting.end()) {
    if (active_round_.phase == Phase::kAnnouncing) {
      finish_round(now);  // The removal is already committed.
    } else {
      give_up(peer);
    }
    resume(now);
  }
}

}  // namespace kindred::repair
