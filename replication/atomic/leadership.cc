#include "replication/atomic/leadership.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "replication/atomic/log/log_replica.h"
#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

namespace {

/// Messages with a term this large are ignored as corrupt. Real elections never get this far, and
/// increasing such a term could overflow.
constexpr Term kTermMax = Term{1} << 62;

constexpr uint64_t kCleanupTickUs = 50'000;

/// Returns true if a stored record has a term or log index so large that it must be corrupt.
bool may_overflow(const LogRecord& record) {
  const LogPosition& base = record.base.position;
  const Term entry_term = record.entry != nullptr ? record.entry->position.term : 0;
  return std::max({record.promise.term, entry_term, base.term, base.index, record.gap.end.term}) >
         UINT64_MAX / 2;
}

}  // namespace

Leadership::Leadership(core::ShardCore& core, core::KeyLoads& loads, replica::Replica& replica,
                       replica::KeySync& key_sync, ExchangePartition exchange)
    : core_(core),
      network_(core),
      locator_(core, network_),
      forwarder_(core, network_, locator_),
      key_checks_(core, key_sync),
      steps_(core, forwarder_),
      splitter_(core, forwarder_),
      version_queries_(core, network_, key_checks_,
                       [this](uint16_t partition) { return term_of(partition); }),
      context_{core,
               loads,
               replica,
               key_sync,
               network_,
               locator_,
               key_checks_,
               steps_,
               splitter_,
               version_queries_,
               std::move(exchange),
               [this](uint16_t group) {
                 return find(group) != nullptr ? &find(group)->log() : nullptr;
               }} {
  core.logs = this;
}

Leadership::~Leadership() = default;

LogReplica& Leadership::open(uint16_t group) {
  replicas_.resize(core_.replicas.size());
  if (replicas_[group] == nullptr) {
    replicas_[group] = std::make_unique<LogReplica>(context_, group);
  }
  context_.wake(group);
  return *replicas_[group];
}

Executor* Leadership::executor_of(uint16_t group) const {
  return find(group) != nullptr ? find(group)->executor() : nullptr;
}

Term Leadership::term_of(uint16_t partition) const {
  const LogReplica* replica = find(core_.topology.log_group(partition));
  return replica != nullptr ? replica->log().promise().term : 0;
}

bool Leadership::holds(uint16_t group) const {
  return core_.replicas.at(group).is_assigned() && core_.topology.log_groups().has_log(group);
}

/// Visits the logs that may write the partition: that of its group, and then the group's sources.
template <typename Visit>
void Leadership::for_each_log(uint16_t partition, Visit visit) const {
  const uint16_t group = core_.topology.log_group(partition);
  if (const LogReplica* own = find(group); own != nullptr) {
    visit(*own);
  }
  const std::vector<uint16_t>& sources = core_.topology.log_groups().log(group).sources;
  for (auto source = sources.rbegin(); source != sources.rend(); ++source) {
    if (const LogReplica* former = find(*source); former != nullptr) {
      visit(*former);
    }
  }
}

void Leadership::submit_blocking(Forwarder::Submission submission, NodeId client, Now now) {
  if (blocking_site_requests_.applies_to(submission.message.operation->operation)) {
    blocking_site_requests_.submit(std::move(submission), client, now);
  } else {
    blocking_forwarder_.submit(std::move(submission), now);
  }
}

void Leadership::receive(NodeId from, const LeaderMessage& message, Now now) {
  const uint16_t partition = message.partition;
  if (!core_.topology.has_cluster() || message.body == nullptr) {
    return;
  }
  if (is_paused() && std::ranges::count(context_.pause->nodes, from) == 0) {
    context_.pause->is_intact = false;
  }
  if (partition >= core_.replicas.size() || message.epoch > core_.topology.epoch(partition)) {
    core_.ports.request_cluster_config(from);
  }
  if (partition >= core_.replicas.size()) {
    return;
  }
  if (message.epoch == core_.topology.epoch(partition) &&
      core_.replicas.at(partition).is_assigned()) {
    core_.round_marks.observe_commit(partition, message.rounds.committed);
  }
  const LeaderMessageBody& body = *message.body;
  if (const auto* request = std::get_if<ExecuteRequest>(&body)) {
    receive_request(from, message, *request, now);
  } else if (const auto* reply = std::get_if<ExecuteReply>(&body)) {
    if (reply->requester != core_.self) {
      return network_.send(reply->requester, partition, body, message.id);
    }
    forwarder_.on_reply(partition, *reply, now);
    blocking_forwarder_.on_reply(partition, *reply, now);
  } else if (const auto* heartbeat = std::get_if<Heartbeat>(&body)) {
    if (!heartbeat->is_reply) {
      network_.send(from, partition, Heartbeat{.is_reply = true});
    }
    for (const uint16_t group : std::exchange(context_.awaiting_heartbeats, {})) {
      context_.wake(group);
    }
  } else if (const auto* versions = std::get_if<VersionReply>(&body)) {
    version_queries_.on_reply(from, *versions);
  } else if (const auto* receipts = std::get_if<Receipts>(&body)) {
    receive_receipts(from, partition, *receipts);
  } else if (message.epoch < core_.topology.epoch(partition)) {
    network_.send(from, partition, EpochMismatch{});
  } else if (message.epoch == core_.topology.epoch(partition)) {
    if (const auto* found = std::get_if<FindLeaderReply>(&body)) {
      locator_.on_reply(from, partition, *found, now);
    }
    if (const auto* query = std::get_if<VersionQuery>(&body)) {
      version_queries_.on_query(from, partition, *query, now);
    } else if (const auto* resend = std::get_if<ResendWaits>(&body)) {
      receive_roll_call(from, partition, *resend, now);
    } else if (holds(partition)) {
      receive_as_replica(from, message, now);
    }
  }
}

void Leadership::receive_receipts(NodeId from, uint16_t group, Receipts receipts) {
  if (!std::exchange(receipts.is_reply, true)) {
    std::erase_if(receipts.requests,
                  [&](const RequestId& id) { return blocking_forwarder_.is_pending(group, id); });
    network_.send(from, group, std::move(receipts));
  } else if (LogReplica* replica = find(group); replica != nullptr) {
    replica->log().release_replies(receipts.requests);
    context_.wake(group);
  }
}

void Leadership::receive_roll_call(NodeId from, uint16_t group, const ResendWaits& message,
                                   Now now) {
  if (!message.is_reply) {
    locator_.learn(group, message.term, from, 0);
    blocking_forwarder_.review(group, now);
    if (!blocking_forwarder_.has_displaced_waits()) {  // The leader asks again.
      network_.send(from, group, ResendWaits{message.term, /*is_reply=*/true});
    }
  } else if (Executor* executor = executor_of(group);
             executor != nullptr && find(group)->log().promise().term == message.term) {
    executor->roll_call().on_answer(from);
  }
}

void Leadership::receive_request(NodeId from, const LeaderMessage& message,
                                 const ExecuteRequest& request, Now now) {
  const uint16_t group = message.partition;
  // While a large request or its reply is in transit, answer status queries with kInProgress. The
  // small query or its answer could overtake the large message and make it appear lost.
  if (request.is_query() && core_.peers.is_progressing(message.id, now)) {
    return network_.send(from, group,
                         ExecuteReply{request.requester, request.id, request.attempt,
                                      ExecuteReply::Status::kInProgress, nullptr});
  }
  if (message.epoch == core_.topology.epoch(group)) {
    if (request.leader != core_.self) {
      if (from == request.requester && core_.peers.is_reachable(request.leader)) {
        return network_.send(request.leader, group, request, message.id);
      }
    } else if (LogReplica* replica = find(group);
               replica != nullptr && replica->on_execute(from, message.id, request, now)) {
      return context_.wake(group);
    }
  }
  const auto status =
      request.is_query() ? ExecuteReply::Status::kDeposed : ExecuteReply::Status::kRefused;
  network_.send(from, group,
                ExecuteReply{request.requester, request.id, request.attempt, status, nullptr});
}

/// Returns false if the entries were sent before the last tombstone cleanup (reap round) of one of
/// their partitions, and could therefore bring back deleted data. The sender is then told of it.
bool Leadership::are_clean(NodeId from, std::span<const SharedEntry> entries,
                           std::span<const PartitionRounds> rounds) {
  for (const PartitionRounds& one : rounds) {
    if (one.partition < core_.replicas.size() && core_.replicas.at(one.partition).is_assigned()) {
      core_.round_marks.observe_commit(one.partition, one.committed);
    }
  }
  std::optional<uint16_t> unclean;
  for (const SharedEntry& entry : entries) {
    for_each_key(*entry, [&](const KeyRef& key) {
      const uint16_t partition = core_.topology.with_partition(key).partition;
      const auto sent =
          std::ranges::lower_bound(rounds, partition, {}, &PartitionRounds::partition);
      const Round clean = sent != rounds.end() && sent->partition == partition ? sent->clean : 0;
      if (clean < core_.round_marks.rounds(partition).committed &&
          core_.replicas.at(partition).is_assigned()) {
        unclean = partition;
      }
    });
  }
  if (unclean) {
    network_.send(from, *unclean, Heartbeat{.is_reply = true});
  }
  return !unclean;
}

void Leadership::receive_as_replica(NodeId from, const LeaderMessage& message, Now now) {
  LogReplica& replica = open(message.partition);
  replica.check_role(now);
  const LeaderMessageBody& body = *message.body;
  if (const auto* append = std::get_if<AppendRequest>(&body)) {
    if (append->term < kTermMax && are_clean(from, append->entries, append->rounds)) {
      replica.on_append(from, *append, now);
    }
  } else if (const auto* progress = std::get_if<AppendReply>(&body)) {
    replica.on_append_reply(from, *progress, now);
  } else if (const auto* vote = std::get_if<VoteReply>(&body)) {
    if (vote->promise.term < kTermMax && are_clean(from, vote->entries, vote->rounds)) {
      replica.on_vote_reply(from, *vote, now);
    }
  } else if (const auto* found = std::get_if<FindLeaderReply>(&body)) {
    replica.log().learn_commit(found->committed, now);
  } else if (const auto* search = std::get_if<FindLeader>(&body)) {
    replica.on_find_leader(from, *search, now);
  } else if (const auto* request = std::get_if<VoteRequest>(&body);
             request != nullptr && request->term < kTermMax) {
    replica.on_vote_request(from, message.id, *request, now);
  }
}

void Leadership::on_stored(StoreToken token, bool ok) {
  const uint16_t group = LogContext::group_of(token);
  if (!ok && core::TableId::kind_of(token) == core::IdKind::kLogApply) {
    ++core_.metrics.storage_failures;
    // The token does not tell which partition the write was for.
    for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
      const auto partition = static_cast<uint16_t>(p);
      if (core_.topology.log_groups().may_write(group, partition)) {
        core_.replicas.retire_actor(partition);
      }
    }
  }
  if (LogReplica* replica = find(group); replica != nullptr) {
    replica->log().on_stored(token, ok);
    active_[group] = true;
    if (ok) {
      // Run immediately only after a success. A failed write is retried at the next tick.
      context_.wake(group);
    }
  }
}

/// Spares the groups whose transfers have just ended the gap that they would otherwise open, if
/// this replica has applied everything that the sources had for them.
void Leadership::note_followed_transfers(const membership::LogGroups& before) {
  const auto is_applied = [&](uint16_t source) {
    const LogReplica* replica = find(source);
    return replica != nullptr && replica->log().has_applied_release();
  };
  for (size_t number = 0; number < before.entries.size(); ++number) {
    const auto group = static_cast<uint16_t>(number);
    const membership::LogGroups::Entry& earlier = before.log(group);
    const auto is_settled = [&](uint16_t source) {
      return std::ranges::count(groups_.log(group).sources, source) != 0 || is_applied(source);
    };
    if (LogReplica* replica = find(group); replica != nullptr && before.epoch == groups_.epoch &&
                                           !replica->log().has_missed_transfer(earlier.adopted) &&
                                           std::ranges::all_of(earlier.sources, is_settled)) {
      replica->log().note_followed_transfer();
    }
  }
}

void Leadership::on_new_cluster(Now now) {
  const membership::LogGroups before = std::exchange(groups_, core_.topology.log_groups());
  note_followed_transfers(before);
  locator_.schedule_early_elections();
  locator_.restart_searches(now);
  for (uint32_t number = 0; number < core_.replicas.size(); ++number) {
    const auto group = static_cast<uint16_t>(number);
    const membership::LogGroups::Entry& log = groups_.log(group);
    if (LogReplica* replica = find(group); replica != nullptr) {
      replica->check_role(now);
      context_.wake(group);
      if (!groups_.has_log(group) || log.since != before.log(group).since) {
        discard(group, now);
      }
    }
    if ((!log.sources.empty() || log.adopted != 0) && holds(group)) {
      open(group);  // It drives the transfer, and knows whether this replica has missed one.
    }
  }
}

void Leadership::on_liveness_changed(NodeId peer, Now now) {
  core_.peers.on_liveness_changed(peer);
  locator_.schedule_early_elections();
  if (core_.topology.is_up(peer)) {
    locator_.restart_searches(now);
  }
  for (const auto& replica : replicas_) {
    if (replica != nullptr && replica->leader() != nullptr) {
      replica->leader()->followers().contact(peer);
      context_.wake(replica->log().group());
    }
  }
}

void Leadership::on_yield() {
  for (const auto& replica : replicas_) {
    if (replica != nullptr && replica->leader() != nullptr) {
      context_.wake(replica->log().group());
    }
  }
}

size_t Leadership::count_transferable() const {
  const auto stays = [this](NodeId node) { return !core_.topology.is_departing(node); };
  return static_cast<size_t>(std::ranges::count_if(replicas_, [&](const auto& replica) {
    return replica != nullptr && replica->executor() != nullptr &&
           std::ranges::any_of(core_.topology.others_up(replica->log().group()), stays);
  }));
}

std::vector<membership::ReleasedLog> Leadership::released_logs() const {
  std::vector<membership::ReleasedLog> released;
  for (const auto& replica : replicas_) {
    if (replica != nullptr && replica->log().release() != nullptr &&
        !replica->log().is_release_held() && groups_.is_source(replica->log().group())) {
      released.push_back(*replica->log().release());
    }
  }
  return released;
}

bool Leadership::leads(uint16_t partition) const {
  return executor_of(groups_.group_of(partition)) != nullptr;
}

bool Leadership::restore(const KeyRef& key, const State& state) {
  std::optional<LogRecord> record = decode_log_record(state);
  const auto layer = static_cast<uint32_t>(key.hash >> 32);
  if (!record || may_overflow(*record) || layer >= core_.topology.partitions().layers()) {
    return false;
  }
  const uint16_t group = core_.topology.partitions().in_layer(key.partition, layer);
  if (!groups_.is_current(group, core::Topology::number_of(record->promise.epoch))) {
    obsolete_records_.emplace_back(key);
    return true;
  }
  open(group).log().restore(static_cast<uint32_t>(key.hash), std::move(*record));
  return true;
}

void Leadership::finish_restoring() {
  for (const std::unique_ptr<LogReplica>& replica : replicas_) {
    if (replica != nullptr) {
      replica->log().finish_restoring();
    }
  }
}

void Leadership::deliver(StepMail mail) {
  if (const auto* reply = std::get_if<VersionReply>(&mail.content)) {
    version_queries_.on_reply(core_.self, *reply);
  } else if (auto* query = std::get_if<VersionQuery>(&mail.content); query == nullptr) {
    steps_.deliver(std::move(mail));
  } else if (mail.to < core_.replicas.size()) {
    network_.send(core_.self, mail.to, std::move(*query));
  }
}

void Leadership::wake_procedure(uint16_t partition) {
  const uint16_t group = groups_.group_of(partition);
  if (Executor* executor = executor_of(group); executor != nullptr) {
    executor->wake_procedure();
    context_.wake(group);
  }
}

/// Forgets a log that has ended or that this node no longer stores. If its records survive, the
/// next startup discards them again.
void Leadership::discard(uint16_t group, Now now) {
  const std::unique_ptr<LogReplica> replica = std::move(replicas_[group]);
  active_.erase(group);
  if (core_.storage.accepts_writes()) {
    replica->log().erase_records();
  }
  replica->log().abandon_waiters(now);
}

void Leadership::run_replica(uint16_t group, Now now) {
  LogReplica* replica = find(group);
  if (replica == nullptr) {
    return;
  }
  if (holds(group)) {
    replica->run(now);
    if (replica->is_idle()) {
      active_.erase(group);
    } else {
      active_[group] = replica->is_busy();
    }
    return;
  }
  // This node no longer stores the group, so discard its log. That is safe because a move ends only
  // after the new replicas have caught up with the log.
  replica->log().release_waiters(/*gives_up=*/true, now);
  active_[group] = true;
  if (core_.storage.accepts_writes()) {
    discard(group, now);
  }
}

bool Leadership::run(Now now) {
  // This precedes all writes of the logs, which may reuse these keys.
  for (; !obsolete_records_.empty(); obsolete_records_.pop_back()) {
    if (core_.storage.accepts_writes() &&
        core_.ports.store(obsolete_records_.back().ref(), {}, Durability::kMemory, 0) ==
            StoreStatus::kFailed) {
      ++core_.metrics.storage_failures;
    }
  }
  if (std::exchange(role_changes_, core_.replicas.role_changes()) !=
      core_.replicas.role_changes()) {
    for (const auto& [group, is_busy] : active_) {
      context_.wake(group);  // A partition may be about to be erased.
    }
  }
  key_checks_.run(now);
  if (context_.runnable.empty() && !network_.has_local() && !locator_.has_changed() &&
      !steps_.has_mail() && !version_queries_.needs_run()) {
    return false;
  }
  steps_.run(now);
  version_queries_.run(now);
  for (const uint16_t group : locator_.take_changed()) {
    forwarder_.review(group, now);
    blocking_forwarder_.review(group, now);
  }
  for (const LeaderNetwork::Local& local : network_.take_local()) {
    receive(
        core_.self,
        {0, local.epoch, core_.round_marks.rounds(local.partition), local.partition, &local.body},
        now);
  }
  std::vector<uint16_t> runnable = std::exchange(context_.runnable, {});
  std::ranges::sort(runnable);
  runnable.erase(std::unique(runnable.begin(), runnable.end()), runnable.end());
  for (const uint16_t group : runnable) {
    run_replica(group, now);
  }
  return true;
}

void Leadership::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  // Replies are routed to shards by partition number. The partition whose number equals this
  // shard's index always belongs to this shard.
  core_.peers.tick(
      now, [this](NodeId peer) { network_.send(peer, core_.config.shard_index, Heartbeat{}); });
  locator_.tick(now);
  splitter_.tick(now);
  forwarder_.tick(now);
  blocking_forwarder_.tick(now);
  key_checks_.tick(now);
  version_queries_.tick(now);
  const bool cleans_up = now.mono_us >= cleanup_at_us_;
  if (cleans_up) {
    cleanup_at_us_ = now.mono_us + kCleanupTickUs;
  }
  for (const auto& [group, is_busy] : active_) {
    if (is_busy || cleans_up) {
      replicas_[group]->tick(now);
      context_.wake(group);
    }
  }
}

bool Leadership::needs_tick() const {
  return !active_.empty() || !context_.runnable.empty() || forwarder_.needs_tick() ||
         blocking_forwarder_.needs_tick() || locator_.needs_tick() || key_checks_.needs_tick() ||
         core_.peers.needs_tick() || splitter_.needs_tick() || !version_queries_.empty();
}

void Leadership::expire_histories(Now now) {
  for (const auto& replica : replicas_) {
    if (replica != nullptr) {
      replica->log().history().expire(now);
    }
  }
}

std::optional<Stamp> Leadership::highest_stamp(std::span<const NodeId> absent, Now now) {
  const auto is_absent = [&](NodeId node) { return std::ranges::count(absent, node) != 0; };
  const auto support = [&](NodeId node) { return support_of(!is_absent(node)); };
  Stamp highest = core_.clock.highest();
  bool is_settled = true;
  for (uint32_t number = 0; number < core_.replicas.size(); ++number) {
    const auto group = static_cast<uint16_t>(number);
    const LogReplica* replica = find(group);
    if (replica != nullptr) {
      highest = std::max(highest, replica->log().entries().highest_stamp());
    }
    // A group without a majority holds none of the affected databases (DatabaseChange).
    if (holds(group) && std::ranges::any_of(core_.topology.holders(group), is_absent) &&
        Majority(core_, group).is_met(support) &&
        (replica == nullptr || replica->log().promise().term == 0 || !replica->is_settled())) {
      locator_.verify(group, now);
      is_settled = false;
    }
  }
  return is_settled ? std::optional(highest) : std::nullopt;
}

bool Leadership::pause_procedures(const std::vector<NodeId>& nodes) {
  if (!is_paused()) {
    context_.pause = ProcedurePause{nodes};
  }
  return std::ranges::none_of(replicas_, [](const std::unique_ptr<LogReplica>& replica) {
    return replica != nullptr && replica->executor() != nullptr &&
           replica->executor()->has_started_procedures();
  });
}

/// Returns true once the log entries and prepared transactions that existed at the first call have
/// been applied or discarded. It skips the partitions of which the paused nodes are not a majority.
/// Their logs cannot advance, and a restore replays them.
bool Leadership::settle_partitions(ProcedurePause& pause) {
  using Wait = ProcedurePause::Wait;
  const Ring& ring = core_.topology.cluster().ring;
  const auto takes_part = [&](NodeId node) { return std::ranges::count(pause.nodes, node) > 0; };
  pause.waits.resize(ring.partition_count(), Wait::kNotStarted);
  for (uint32_t partition = 0; partition < pause.waits.size(); ++partition) {
    if (pause.waits[partition] != Wait::kNotStarted) {
      continue;
    }
    const Pending entries = pending(static_cast<uint16_t>(partition));
    const auto owners = ring.owners(partition);
    const bool can_advance = std::ranges::count_if(owners, takes_part) > std::ssize(owners) / 2;
    pause.waits[partition] = entries && can_advance ? Wait::kRunning : Wait::kDone;
    if (pause.waits[partition] == Wait::kRunning) {
      wait(entries, pause.guard([&pause, partition](bool is_decided, Now) {
        pause.waits[partition] = is_decided ? Wait::kDone : Wait::kNotStarted;
      }));
    }
  }
  return std::ranges::all_of(pause.waits, [](Wait one) { return one == Wait::kDone; });
}

bool Leadership::settle_logs() {
  // While the disk rejects writes, a wait for log entries ends although they are not applied.
  if (!is_paused() || !core_.storage.accepts_writes() || !settle_partitions(*context_.pause)) {
    return false;
  }
  // The backup copies the engine, so the engine must have what has been applied by now.
  bool are_stored = true;
  for (const std::unique_ptr<LogReplica>& replica : replicas_) {
    if (replica != nullptr) {
      GroupLog& log = replica->log();
      const LogIndex settled =
          context_.pause->settled.try_emplace(log.group(), log.applied()).first->second;
      log.checkpoint_through(settled);
      are_stored &= log.durably_applied() >= std::min(settled, log.applied());
    }
  }
  return are_stored;
}

// The delayed procedures start at the next tick.
bool Leadership::resume_procedures() {
  const bool was_intact = is_paused() && context_.pause->is_intact;
  context_.pause.reset();
  return was_intact && core_.storage.accepts_writes();
}

bool Leadership::may_write(const std::function<bool(const KeyRef&)>& matches) const {
  return std::ranges::any_of(replicas_, [&](const std::unique_ptr<LogReplica>& replica) {
    if (replica == nullptr) {
      return false;
    }
    bool is_found = replica->executor() != nullptr && replica->executor()->uses_any(matches);
    replica->log().for_each_unapplied(
        [&](const LogEntry& entry) { is_found = is_found || mentions_any(entry, matches); });
    for (const auto& [id, logged] : replica->log().transactions().prepared()) {
      is_found = is_found || mentions_any(*logged.entry, matches);
    }
    return is_found;
  });
}

bool Leadership::retains(const std::function<bool(const KeyRef&)>& matches) const {
  return std::ranges::any_of(replicas_, [&](const std::unique_ptr<LogReplica>& replica) {
    if (replica == nullptr) {
      return false;
    }
    const ReplicatedLog& log = replica->log().entries();
    for (LogIndex index = log.base().position.index; index < log.last().index; ++index) {
      if (mentions_any(*log.at(index + 1), matches)) {
        return true;
      }
    }
    return false;
  });
}

uint64_t Leadership::count_entries() const {
  uint64_t count = 0;
  for (const auto& replica : replicas_) {
    count += replica != nullptr ? replica->log().entries().size() : 0;
  }
  return count;
}

core::GroupLogs::Pending Leadership::find_pending(uint16_t partition, const KeyRef* key) const {
  // During a transfer, several logs may write the partition. wait() then asks each of them again.
  Pending found;
  for_each_log(partition, [&](const LogReplica& replica) {
    const Pending own = replica.pending(partition, key);
    found = {own.group, std::max(found.through, own.through), found.is_prepared || own.is_prepared,
             own.key};
  });
  found.key.partition = partition;
  return found;
}

void Leadership::wait(const Pending& entries, Callback then) {
  const uint16_t partition = entries.key.partition;
  std::vector<Pending> waits;
  if (const core::Topology& topology = core_.topology;
      !topology.log_groups().log(topology.log_group(partition)).sources.empty()) {
    for_each_log(partition, [&](const LogReplica& replica) {
      const Pending own =
          replica.pending(partition, entries.key.hash != 0 ? &entries.key : nullptr);
      waits.push_back(own.ignoring_prepared_if(!entries.is_prepared));
    });
  }
  if (waits.size() <= 1) {
    return open(entries.group).log().wait(entries, std::move(then));
  }
  struct Progress {
    size_t logs_left = 0;
    bool is_decided = true;
  };
  const auto progress = std::make_shared<Progress>(Progress{waits.size()});
  for (const Pending& one : waits) {
    open(one.group).log().wait(one, [progress, then](bool is_decided, Now now) {
      progress->is_decided &= is_decided;
      if (--progress->logs_left == 0) {
        then(progress->is_decided, now);
      }
    });
  }
}

bool Leadership::merge_stranded(const KeyRef& key, State* state) const {
  bool is_found = false;
  for_each_log(key.partition, [&](const LogReplica& replica) {
    is_found = replica.log().merge_stranded(key, state) || is_found;
  });
  return is_found;
}

Dot Leadership::highest_logged(const KeyRef& key) const {
  Dot highest;
  for_each_log(key.partition, [&](const LogReplica& replica) {
    highest = std::max(highest, replica.highest_logged(key));
  });
  return highest;
}

void Leadership::note_direct_write(const KeyRef& key, const Dot& dot, Now now) {
  if (LogReplica* replica = find(core_.topology.log_group(key.partition)); replica != nullptr) {
    replica->note_direct_write({key.hash, dot}, now);
  }
}

void Leadership::on_key_changed(const KeyRef& key) {
  version_queries_.on_key_changed(key);
  const uint16_t group = core_.topology.log_group(key.partition);
  if (Executor* executor = executor_of(group); executor != nullptr) {
    executor->on_key_changed(key);
  }
}

// Any log may have the key, because a lagging replica can hold entries from before a transfer.
bool Leadership::may_apply(const KeyRef& key) const {
  const auto has_key = [&](uint16_t group) {
    return find(group) != nullptr && find(group)->log().may_apply(key);
  };
  const Executor* executor = executor_of(core_.topology.log_group(key.partition));
  const WorkingKey* used = executor != nullptr ? executor->working_set().find(key) : nullptr;
  return (used != nullptr && used->may_be_written()) ||
         std::ranges::any_of(active_, [&](const auto& one) { return has_key(one.first); }) ||
         std::ranges::any_of(context_.runnable, has_key);
}

/// Returns the log that a bootstrap of the partition must catch up with. Each log in use has at
/// least one such partition, and the replica's votes do not count until that is bootstrapped.
uint16_t Leadership::bootstrapped_log(uint16_t partition) const {
  return groups_.has_log(partition) ? partition : groups_.group_of(partition);
}

bool Leadership::bootstrap_position(uint16_t partition, LogPosition* position, Now now) {
  const uint16_t group = bootstrapped_log(partition);
  if (const LogReplica* replica = find(group); replica != nullptr) {
    if (!replica->is_settled()) {
      locator_.verify(group, now);
      return false;
    }
    *position = replica->log().entries().committed();
  }
  return true;
}

bool Leadership::has_reached(uint16_t partition, const LogPosition& position, Now now) {
  const uint16_t group = bootstrapped_log(partition);
  const LogReplica* replica = find(group);
  if ((replica != nullptr ? replica->log().store().durable_last() : LogPosition{}) >= position) {
    return true;
  }
  locator_.verify(group, now);
  return false;
}

}  // namespace kindred::atomic
