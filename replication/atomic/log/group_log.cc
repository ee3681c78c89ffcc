#include "replication/atomic/log/group_log.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/leader_locator.h"
#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

/// How long a log without partitions stays after its release.
constexpr uint64_t kLastRetriesUs = 1'000'000;

/// Returns a position that a commit reaches once all of the other log is committed or discarded.
LogPosition end_of(const AppendRequest& other) {
  return {other.term,
          std::max<LogIndex>(other.committed, other.previous.index + other.entries.size())};
}

}  // namespace

const GroupLog::Partitions& GroupLog::partitions() const {
  const core::ShardCore& core = context_.core;
  if (partitions_.role_changes == core.replicas.role_changes()) {
    return partitions_;
  }
  partitions_ = {core.replicas.role_changes()};
  // A log without partitions is stored and bootstrapped with the partition that it is named after.
  const auto members = core.topology.partitions_of(group_);
  for (const uint16_t partition : members.empty() ? std::span(&group_, 1) : members) {
    const core::LocalReplica& replica = core.replicas.at(partition);
    partitions_.is_any_bootstrapping |= replica.state == core::ReplicaState::kBootstrapping;
    partitions_.is_any_being_emptied |= replica.missed_round != 0;
    partitions_.are_all_serving &= core.replicas.serves(partition);
    partitions_.actors += replica.actor;
  }
  return partitions_;
}

bool GroupLog::is_recovering() const {
  return partitions().is_any_bootstrapping;
}

bool GroupLog::is_writable() const {
  return context_.core.storage.accepts_writes() && context_.core.is_admitted &&
         !partitions().is_any_being_emptied && store_.pending_writes() < kLogBacklogMax;
}

bool GroupLog::has_disk_backlog() const {
  return context_.core.ports.is_disk_behind() && store_.pending_bytes() > kLogBacklogBytesMax;
}

/// The leader waits only for a majority, so a slower follower has to limit its own backlog.
bool GroupLog::can_follow(const AppendRequest& leader) const {
  const bool is_longer = leader.previous.index + leader.entries.size() > entries_.last().index;
  return is_writable() && !(is_longer && has_disk_backlog());
}

bool GroupLog::can_execute() const {
  return is_writable() && partitions().are_all_serving && context_.core.knows_time;
}

bool GroupLog::is_suitable_leader() const {
  return can_execute() && !is_disk_stalled_ && !context_.core.yields && !context_.core.draining;
}

std::vector<PartitionRounds> GroupLog::rounds_for(std::span<const SharedEntry> entries) const {
  const core::ShardCore& core = context_.core;
  std::vector<PartitionRounds> listed;
  for (const SharedEntry& entry : entries) {
    for_each_key(*entry, [&](const KeyRef& key) {
      const uint16_t partition = core.topology.with_partition(key).partition;
      const Rounds rounds = core.round_marks.rounds(partition);
      const auto at = std::ranges::lower_bound(listed, partition, {}, &PartitionRounds::partition);
      if (rounds.clean != 0 && (at == listed.end() || at->partition != partition)) {
        listed.insert(at, {partition, rounds.committed, rounds.clean});
      }
    });
  }
  return listed;
}

void GroupLog::note_release(const LogBase& base, Now now) {
  if (release() == nullptr) {
    release_ = {group_, context_.core.topology.log_groups().epoch};
    released_through_ = base.position.index;
    const core::Topology& topology = context_.core.topology;
    const uint64_t retries_us =
        kLastRetriesUs + membership::kRoundTripsPerRequest * topology.farthest_us();
    report_at_us_ = topology.partitions_of(group_).empty() ? now.mono_us + retries_us : 0;
    context_.core.ports.replicas_changed();
  }
}

void GroupLog::watch_release(Now now) {
  if (is_release_held() && now.mono_us >= report_at_us_) {
    report_at_us_ = 0;
    context_.core.ports.replicas_changed();
  }
}

const membership::ReleasedLog* GroupLog::release() const {
  const bool is_current =
      release_ && release_->grouping == context_.core.topology.log_groups().epoch;
  return is_current ? &*release_ : nullptr;
}

bool GroupLog::has_applied_release() const {
  return release() != nullptr && durably_applied() >= released_through_ && !gap_.is_open();
}

bool GroupLog::are_sources_released() const {
  return std::ranges::all_of(config().sources, [this](uint16_t source) {
    const GroupLog* log = context_.find_log(source);
    return log != nullptr && log->release() != nullptr;
  });
}

LogIndex GroupLog::stored() const {
  const LogPosition durable = store_.durable_last();
  return entries_.contains(durable) ? durable.index : 0;
}

LogIndex GroupLog::applied() const {
  return applier_.first_unapplied().value_or(entries_.committed().index + 1) - 1;
}

LogIndex GroupLog::durably_applied() const {
  return applier_.first_undurable().value_or(entries_.committed().index + 1) - 1;
}

void GroupLog::restore(uint32_t slot, LogRecord record) {
  // The restart lost the in-memory history of executed requests. Mark the requests that this record
  // covers as forgotten, so that their retries are not mistaken for new requests.
  history_.forget(record.base.horizon);
  if (record.entry != nullptr) {
    history_.forget(horizon_of(*record.entry));
  }
  store_.restore(slot, std::move(record));
}

void GroupLog::finish_restoring() {
  entries_ = store_.finish_restoring();
  promise_ = store_.durable_promise();
  gap_.restore(store_.durable_gap());
}

void GroupLog::make_promise(Term term, NodeId leader) {
  KINDRED_ASSERT(term >= promise_.term, "A replica never returns to an earlier term.");
  if (has_missed_transfer(config().adopted)) {
    open_gap({{.term = term}});  // The mark is stored together with the promise.
  }
  promise_ = {term, leader, context_.core.topology.epoch(group_)};
}

void GroupLog::append(SharedEntry entry) {
  KINDRED_ASSERT(entry->position.term <= promise_.term,
                 "No log entry is newer than the term that the replica has accepted.");
  entries_.append(std::move(entry));
}

void GroupLog::commit_through(LogIndex index, Now now) {
  KINDRED_ASSERT(index <= entries_.last().index, "A replica commits only entries that it has.");
  while (entries_.committed().index < index) {
    const SharedEntry& entry = entries_.commit_next();
    transactions_.add(entry);
    history_.add(entry->replies, now);
    applier_.push(entry);
  }
}

void GroupLog::truncate_through(LogIndex index) {
  KINDRED_ASSERT(index <= durably_applied(),
                 "A leader keeps each entry until it has durably applied it.");
  const auto is_kept = [index](const auto& one) { return one.second.index() > index; };
  KINDRED_ASSERT(std::ranges::all_of(transactions_.prepared(), is_kept),
                 "A prepare record stays in the log until its transaction has ended.");
  KINDRED_ASSERT(std::ranges::all_of(transactions_.kept_replies(), is_kept),
                 "The reply to a blocking command stays in the log until its node has it.");
  entries_.truncate_through(index);
  transactions_.drop_through(index);
}

void GroupLog::release_replies(std::span<const RequestId> requests) {
  for (const RequestId& id : requests) {
    transactions_.release_reply(id);
  }
}

void GroupLog::learn_commit(const LogPosition& committed, Now now) {
  committed_term_ = std::max(committed_term_, committed.term);
  if (entries_.contains(committed)) {
    commit_through(committed.index, now);
  } else if (committed.term == entries_.last().term && committed > entries_.last()) {
    // One leader wrote both logs, so this one is a prefix of the other.
    commit_through(entries_.last().index, now);
  }
}

/// Whether this replica has committed a different entry at that position's index.
bool GroupLog::conflicts(const LogPosition& position) const {
  return position.index >= entries_.base().position.index &&
         position.index <= entries_.committed().index && !entries_.contains(position);
}

/// Whether the other log lacks an entry that is committed here. That happens only after a majority
/// has lost data, for example by a forced removal or a restore.
bool GroupLog::contradicts(const AppendRequest& other) const {
  const LogPosition committed = entries_.committed();
  // A leader inherits every entry that was committed before its term.
  return (committed.term != other.term &&
          (committed.index > other.inherited.index || committed.term > other.inherited.term)) ||
         conflicts(other.base.position) || conflicts(other.previous) ||
         std::ranges::any_of(other.entries,
                             [&](const SharedEntry& entry) { return conflicts(entry->position); });
}

void GroupLog::start_from(const LogBase& base) {
  history_.forget(entries_.base().horizon);
  history_.forget(base.horizon);
  applier_.skip_through(entries_.last().index);
  entries_ = ReplicatedLog(base);
  transactions_ = {};
  std::ranges::for_each(waiters_, &Waiter::give_up_on_prepared);
}

void GroupLog::open_gap(const GapMark& mark) {
  gap_.open(mark);
  for (Waiter& waiter : waiters_) {
    require_check(waiter);
  }
}

void GroupLog::close_gap(Now now) {
  if (const LogIndex base = entries_.base().position.index;
      gap_.is_open() && durably_applied() < base) {
    // Anti-entropy would find these writes present, but nothing could redo them after a crash.
    checkpoint_through(base);
  } else if (gap_.is_open() && !awaits_gap_end() && can_execute()) {
    gap_.synchronise(promise_.leader, now);
  }
}

void GroupLog::advance_base(const AppendRequest& other, Now now) {
  const LogPosition& base = other.base.position;
  if (base.index <= entries_.base().position.index || conflicts(base)) {
    return;  // After a conflict, follow() discards the entire log.
  }
  learn_commit(base, now);
  if (entries_.contains(base)) {
    // Keep entries until they are durably applied here, unless the backlog is too long. This
    // replica's acknowledgement may have counted towards a W above the majority.
    const bool is_backlogged = applier_.is_backlogged();
    if (is_backlogged && base.index > durably_applied()) {
      open_gap({base, /*has_dropped_writes=*/true});
    }
    return entries_.truncate_through(entries_.truncation_point(
        is_backlogged ? base.index : std::min(base.index, durably_applied())));
  }
  if (other.inherited.index <= base.index) {
    learn_commit(other.inherited, now);
  }
  // This replica is about to skip entries, and will not know their replies. If it only lagged, that
  // is harmless: the entries committed without it, so every majority includes a replica that has
  // seen them. A new or wiped replica may replace one that had seen them, so it must mark those
  // requests as forgotten.
  if (entries_.last().index == 0 || !partitions().are_all_serving) {
    history_.forget(other.base.horizon);
  }
  // This replica cannot tell whether the writes that it now discards were committed. If they were,
  // it may have counted towards their quorum, and a read may ask no other replica that has them.
  for_each_prepared([this](const PrepareRecord& record) { gap_.suspect(record.effects); });
  for (const SharedEntry& entry : entries_.entries_after(entries_.committed().index)) {
    gap_.suspect(entry->effects);
  }
  // Committed entries will still be applied, unless the node restarts first.
  open_gap({end_of(other), /*has_dropped_writes=*/applier_.size() > 0});
  transactions_ = {};
  entries_ = ReplicatedLog(other.base);
}

std::optional<LogIndex> GroupLog::follow(const AppendRequest& other, Now now) {
  KINDRED_ASSERT(other.term == promise_.term,
                 "A replica takes entries only in the term that it has accepted.");
  const LogIndex committed_before = entries_.committed().index;
  advance_base(other, now);
  const bool is_contradicted = contradicts(other);
  if (is_contradicted) {
    start_from(other.base);
    open_gap({end_of(other)});
  }
  const std::optional<LogIndex> equal = take_entries(other, now);
  const LogIndex base = entries_.base().position.index;
  for (const auto& [id, logged] : transactions_.prepared()) {
    if (logged.index() <= base) {
      gap_.suspect(logged.record->effects);
      open_gap({end_of(other)});
    }
  }
  transactions_.drop_through(base);
  KINDRED_ASSERT(is_contradicted || entries_.committed().index >= committed_before,
                 "The commit index never decreases, unless a majority has lost data.");
  return equal;
}

std::optional<LogIndex> GroupLog::take_entries(const AppendRequest& other, Now now) {
  const LogIndex base = entries_.base().position.index;
  if (other.previous.index >= base && !entries_.contains(other.previous)) {
    // A log that ends earlier in the same term is a prefix of the other one. It takes the commit
    // index, so that a transaction whose outcome it already holds needs no repair.
    if (const LogPosition last = entries_.last();
        last.term == other.previous.term && last.index < other.previous.index) {
      commit_through(std::min(other.committed, last.index), now);
    }
    return std::nullopt;
  }
  for (const SharedEntry& entry : other.entries) {
    if (entry->position.index > base && !entries_.contains(entry->position)) {
      entries_.discard_from(entry->position.index);
      append(entry);
    }
  }
  const LogIndex equal = other.previous.index + other.entries.size();
  commit_through(std::min(other.committed, equal), now);
  return std::max(equal, entries_.committed().index);
}

bool GroupLog::drop_unclean_entries() {
  core::ShardCore& core = context_.core;
  if (std::exchange(cleaned_at_, core.replicas.role_changes()) == core.replicas.role_changes()) {
    return false;
  }
  const auto is_unclean = [&core](const KeyRef& key) {
    return core.replicas.at(core.topology.with_partition(key).partition).missed_round != 0;
  };
  const std::vector<SharedEntry> logged = entries_.entries_after(entries_.base().position.index);
  const auto for_each_entry = [&](const auto& visit) {
    applier_.for_each(visit);
    for (const SharedEntry& entry : logged) {
      visit(*entry);
    }
  };
  bool must_drop = false;
  for_each_entry([&](const LogEntry& entry) { must_drop |= mentions_any(entry, is_unclean); });
  if (!must_drop) {
    return false;
  }
  for_each_entry([this](const LogEntry& entry) { gap_.suspect(entry.effects); });
  for_each_prepared([this](const PrepareRecord& record) { gap_.suspect(record.effects); });
  const LogPosition last = entries_.last();
  start_from({});
  open_gap({last, /*has_dropped_writes=*/true});
  if (!is_recovering()) {
    core.replicas.lose_writes(group_);  // Its votes must not count until it has caught up.
  }
  return true;
}

void GroupLog::apply(Now now) {
  if (const LogPosition base = entries_.base().position;
      applier_.is_backlogged() && durably_applied() < base.index) {
    applier_.for_each([&](const LogEntry& entry) {
      if (entry.position.index <= base.index) {
        gap_.suspect(entry.effects);
      }
    });
    applier_.skip_through(base.index);
    open_gap({base});
  }
  applier_.run(promise_.leader, now);
  KINDRED_ASSERT(durably_applied() <= applied() && applied() <= entries_.committed().index,
                 "An entry is committed first, then applied, and then made durable.");
  // A new leader inherits the decisions in the log, and has to confirm each of them again.
  constexpr size_t kDecisionsMax = 512;
  if (applier_.size() >= kTailEntriesMax / 2 || applier_.waits_for_disk() ||
      (applier_.size() > 0 && applier_.oldest().term < promise_.term) ||
      transactions_.decisions().size() > kDecisionsMax) {
    checkpoint_through(applied());
  }
}

void GroupLog::checkpoint_through(LogIndex index) {
  // One request at a time is enough, and lets a busy page collect more changes.
  const LogIndex durable = durably_applied();
  if (durable < std::min(index, applied()) &&
      (checkpointed_through_ <= durable || checkpointed_through_ > applied())) {
    checkpointed_through_ = applied();
    context_.core.ports.checkpoint();
  }
}

void GroupLog::save() {
  const core::StorageHealth& storage = context_.core.storage;
  // On a full disk, an empty log is still saved once, so that its old entries are erased.
  if (storage.accepts_writes() || (storage.accepts_deletions() && entries_.empty() &&
                                   !store_.is_idle() && store_.pending_writes() == 0)) {
    store_.save(entries_, promise_, gap_.mark());
  }
}

void GroupLog::watch_disk(Now now) {
  const core::ShardCore& core = context_.core;
  if (applier_.size() > 0 && core.topology.log_groups().is_source(group_)) {
    checkpoint_through(applied());  // The partitions that leave the group wait for a truncation.
  }
  // Applied entries do not count, because they may wait for a checkpoint.
  const std::pair oldest(store_.oldest_write(), applier_.first_unapplied().value_or(0));
  if (std::exchange(oldest_disk_work_, oldest) != oldest ||
      (oldest.first == 0 && oldest.second == 0) ||
      core.peers.is_progressing(LargeRecordPorts::kAnyKey, now)) {
    disk_progress_us_ = now.mono_us;
  }
  const uint64_t start_us = core.peers.timeout_start_us({&core.self, 1}, disk_progress_us_);
  is_disk_stalled_ = now.mono_us > start_us + context_.request_timeout_us() / 4;
}

void GroupLog::on_stored(StoreToken token, bool ok) {
  is_disk_stalled_ = is_disk_stalled_ && !ok;
  if (core::TableId::kind_of(token) == core::IdKind::kLog) {
    store_.on_stored(token, ok);
  } else {
    applier_.on_stored(token, ok);
    checkpointed_through_ = ok ? checkpointed_through_ : 0;
  }
}

bool GroupLog::may_apply(const KeyRef& key) const {
  bool is_found = store_.holds(key);
  const auto search = [&](const LogEntry& entry) { is_found = is_found || mentions(entry, key); };
  const auto [first, last] = store_.held_indexes();
  applier_.for_each_outside(first, last, search);
  for_each_unapplied(search);
  for (const auto& [id, logged] : transactions_.prepared()) {
    search(*logged.entry);
  }
  return is_found;
}

void GroupLog::wait(const core::GroupLogs::Pending& pending, core::GroupLogs::Callback then) {
  Waiter& waiter =
      waiters_.emplace_back(Waiter{pending.through, std::move(then), KeyHolder(pending.key)});
  if (pending.is_prepared) {
    require_check(waiter);
    list_prepared(waiter);
  }
}

bool GroupLog::is_suspect(const KeyRef& key) const {
  // A later entry may have been applied on top of a skipped one, which a minority could all lack.
  return gap_.is_suspect(key.hash) ||
         ((gap_.is_open() || has_missed_transfer(config().adopted)) && has_minority_reads(key));
}

void GroupLog::require_check(Waiter& waiter) const {
  if (waiter.key.hash() != 0 ? is_suspect(waiter.key.ref()) : may_lack_stored_writes()) {
    waiter.check = std::make_shared<LogGap::Check>();
  }
}

void GroupLog::list_prepared(Waiter& waiter) const {
  const auto hash_of = [](const KeyEffect& effect) { return effect.key.hash(); };
  for_each_prepared([&](const PrepareRecord& record) {
    if (waiter.key.hash() == 0 ||
        std::ranges::binary_search(record.effects, waiter.key.hash(), {}, hash_of)) {
      waiter.prepared.push_back(record.transaction);
    }
  });
}

void GroupLog::watch_prepared(Waiter& waiter, Now now) {
  if (waiter.check != nullptr && context_.core.storage.is_deleting_only) {
    return waiter.give_up_on_prepared();  // The check stores data, but the disk is full.
  }
  if (waiter.check != nullptr && !awaits_gap_end() &&
      (waiter.key.hash() == 0 || gap_.verify(waiter.key.ref(), waiter.check, now))) {
    // A dropped transaction that no store has applied is in the log again, prepared or resolved.
    waiter.check.reset();
    waiter.through = std::max(waiter.through, entries_.committed().index);
    list_prepared(waiter);
  }
  const size_t resolved = std::erase_if(waiter.prepared, [&](const TransactionId& id) {
    bool is_prepared = false;
    for_each_prepared([&](const PrepareRecord& record) {
      is_prepared = is_prepared || record.transaction == id;
    });
    return !is_prepared;
  });
  if (resolved > 0) {
    waiter.through = std::max(waiter.through, entries_.committed().index);
  }
  const uint64_t start_us = context_.core.peers.timeout_start_us(group_, waiter.began_us);
  // Across a WAN, a healthy transaction can stay prepared for five round trips.
  const uint64_t wait_us =
      context_.request_timeout_us() / 2 + 2 * context_.core.topology.farthest_us();
  if (waiter.began_us == 0) {
    waiter.began_us = now.mono_us;
  } else if (now.mono_us >=
             std::max(start_us + wait_us,
                      context_.core.peers.extended_deadline_us(log_progress_id(
                          context_.core.topology.partitions().first_layer(group_))))) {
    waiter.give_up_on_prepared();
  }
}

/// Returns true if a newer leader that this replica cannot reach directly has already committed or
/// discarded this replica's uncommitted entries. A read of a majority need not wait for those
/// entries, because it includes a replica that knows the result.
bool GroupLog::is_cut_off(Now now) const {
  if (committed_term_ <= entries_.last().term) {
    return false;
  }
  const LeaderLocator::Route route = context_.locator.route(group_, now);
  return route.next_hop != route.leader;
}

/// Returns true if the key's read quorum is smaller than a majority of its replicas.
bool GroupLog::has_minority_reads(const KeyRef& key) const {
  const core::Topology& topology = context_.core.topology;
  const core::QuorumDefaults quorum = topology.quorum_of(topology.keyspace_of(key.key));
  const uint8_t replicas = topology.replica_count_of(topology.with_partition(key).partition);
  return quorum.scope != QuorumScope::kLocal && 2 * quorum_size(quorum.read, replicas) <= replicas;
}

/// Returns true if the log is committed up to `through`, and its writes of the key are applied.
bool GroupLog::is_key_applied(const KeyRef& key, LogIndex through) const {
  bool is_applied = through <= entries_.committed().index;
  if (is_applied) {
    applier_.for_each_unapplied([&](const LogEntry& entry) {
      is_applied &= entry.position.index > through || find_effect(entry.effects, key) == nullptr;
    });
  }
  return is_applied;
}

void GroupLog::release_waiters(bool gives_up, Now now) {
  const LogIndex committed = entries_.committed().index;
  const LogIndex readable = context_.core.storage.accepts_writes() ? applied() : committed;
  const bool is_cut = is_cut_off(now);
  // A waiter is not removed when its request times out. Release all waiters if there are too many,
  // so that they cannot pile up behind a hung disk.
  const bool releases_all = (gives_up && readable == committed) ||
                            waiters_.size() > context_.core.config.operations_max ||
                            !context_.core.topology.cluster().holds(group_, context_.core.self);
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (waiter.awaits_peers()) {
      watch_prepared(waiter, now);
    }
    const bool skips_tail =
        is_cut && (waiter.key.hash() == 0 || !has_minority_reads(waiter.key.ref()));
    const LogIndex last = skips_tail ? committed : entries_.last().index;
    const LogIndex through = std::min(waiter.through, last);
    const bool is_decided = !waiter.awaits_peers() &&
                            (through <= readable ||
                             (waiter.key.hash() != 0 && is_key_applied(waiter.key.ref(), through)));
    if (is_decided || releases_all) {
      waiter.then(is_decided && !waiter.has_given_up, now);
    } else {
      waiters_.push_back(std::move(waiter));
    }
  }
}

void GroupLog::abandon_waiters(Now now) {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    waiter.then(/*is_decided=*/false, now);
  }
}

bool GroupLog::merge_stranded(const KeyRef& key, State* state) const {
  bool is_found = false;
  applier_.for_each_unapplied([&](const LogEntry& entry) {
    const KeyEffect* effect = find_effect(entry.effects, key);
    is_found = is_found || effect != nullptr;
    if (State written; effect != nullptr && state != nullptr &&
                       context_.core.ports.decode(key, effect->record.bytes(), &written)) {
      context_.core.topology.drop_flushed(key, written);
      *state = merge(*state, written);
      state->own();
    }
  });
  return is_found;
}

bool GroupLog::is_idle() const {
  return entries_.empty() && applier_.size() == 0 && store_.is_idle() && waiters_.empty() &&
         !gap_.is_open() && !is_disk_stalled_ && !is_release_held();
}

}  // namespace kindred::atomic
