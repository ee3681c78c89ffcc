#include "replication/atomic/leadership.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "replication/atomic/log/log_replica.h"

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

bool has_effects(std::span<const SharedEntry> entries) {
  return std::ranges::any_of(entries, [](const SharedEntry& entry) {
    return !entry->effects.empty() || !entry->prepared.empty();
  });
}

}  // namespace

Leadership::Leadership(core::ShardCore& core, core::KeyLoads& loads, replica::Replica& replica,
                       replica::CatchUps& catch_ups, ExchangePartition exchange)
    : core_(core),
      network_(core),
      monitor_(core, network_),
      locator_(core, network_, monitor_),
      forwarder_(core, network_, locator_),
      key_checks_(core, loads, catch_ups),
      steps_(core, forwarder_),
      splitter_(core, forwarder_),
      version_waits_(core, catch_ups, monitor_),
      version_responder_(core, network_, version_waits_,
                         [this](uint16_t partition) { return term_of(partition); }),
      context_{core,
               loads,
               replica,
               catch_ups,
               network_,
               monitor_,
               locator_,
               key_checks_,
               steps_,
               splitter_,
               version_queries_,
               version_waits_,
               std::move(exchange)} {
  core.logs = this;
}

Leadership::~Leadership() = default;

LogReplica& Leadership::open(uint16_t partition) {
  replicas_.resize(core_.replicas.size());
  idle_.resize(replicas_.size());
  idle_[partition].reset();
  if (replicas_[partition] == nullptr) {
    replicas_[partition] = std::make_unique<LogReplica>(context_, partition);
  }
  context_.wake(partition);
  return *replicas_[partition];
}

Term Leadership::term_of(uint16_t partition) const {
  const LogReplica* replica = find(partition);
  return replica != nullptr ? replica->log().promise().term : 0;
}

bool Leadership::holds(uint16_t partition) const {
  const core::ReplicaState state = core_.replicas.at(partition).state;
  return state != core::ReplicaState::kNone && state != core::ReplicaState::kHandingOff;
}

/// Visits the log of `partition` and the logs of older partitions with the same hash slots. When a
/// keyspace gets its own replication factor, its keys move to a new set of partitions, called a
/// layer, but their latest entries remain in the old partitions' logs.
template <typename Visit>
void Leadership::for_each_layer(uint16_t partition, Visit visit) const {
  if (replicas_.empty()) {
    return;
  }
  const auto stride = static_cast<int>(core_.topology.partitions().slot_partitions());
  for (int layered = partition; layered >= 0; layered -= stride) {
    if (const LogReplica* replica = find(static_cast<uint16_t>(layered)); replica != nullptr) {
      visit(*replica);
    }
  }
}

/// Returns the cached state of an idle replica, or null if it is not idle. It also returns null for
/// a partition that was split from another, whose log may still affect its keys.
const Leadership::IdleReplica* Leadership::find_idle(uint16_t partition) const {
  const bool is_first_layer = partition < core_.topology.partitions().slot_partitions();
  return is_first_layer && partition < idle_.size() && idle_[partition] ? &*idle_[partition]
                                                                        : nullptr;
}

/// Returns true if a newly split partition must not start its log yet. The original partition first
/// has to truncate its entries from before the split, including any prepared transactions on the
/// keys that moved.
bool Leadership::awaits_split(uint16_t partition, Now now) {
  LogReplica* own = find(partition);
  if (own != nullptr && own->log().promise().term != 0) {
    return false;
  }
  const auto has_moved_key = [&](const SharedEntry& entry) {
    return mentions_any(*entry, [&](const KeyRef& key) {
      return core_.topology.with_partition(key).partition == partition;
    });
  };
  bool awaits = false;
  for_each_layer(partition, [&](const LogReplica& earlier) {
    const PartitionLog& log = earlier.log();
    const LogPosition base = log.entries().base().position;
    if (!earlier.is_settled() || base.term != log.promise().term ||
        std::ranges::any_of(log.entries().entries_after(base.index), has_moved_key)) {
      locator_.verify(log.partition(), now);
      awaits = true;
    } else if (own != nullptr) {
      // The new log does not know which SETs were read by atomic commands before the split. Mark
      // that period as forgotten, so that none of those SETs is repeated.
      own->log().history().forget({.sets = log.entries().base().horizon.sets});
    }
  });
  return awaits;
}

void Leadership::receive(NodeId from, const LeaderMessage& message, Now now) {
  const uint16_t partition = message.partition;
  if (!core_.topology.has_cluster() || message.body == nullptr) {
    return;
  }
  if (is_paused()) {
    context_.pause->note_message(from);
  }
  if (partition >= core_.replicas.size() || message.epoch > core_.topology.epoch(partition)) {
    core_.ports.request_cluster_config(from);
  }
  if (partition >= core_.replicas.size()) {
    return;
  }
  const LeaderMessageBody& body = *message.body;
  if (const auto* request = std::get_if<ExecuteRequest>(&body)) {
    receive_request(from, message, *request, now);
  } else if (const auto* reply = std::get_if<ExecuteReply>(&body)) {
    reply->requester == core_.self ? forwarder_.on_reply(partition, *reply, now)
                                   : network_.send(reply->requester, partition, body, message.id);
  } else if (const auto* heartbeat = std::get_if<Heartbeat>(&body)) {
    if (!heartbeat->is_reply) {
      network_.send(from, partition, Heartbeat{.is_reply = true});
    }
  } else if (const auto* versions = std::get_if<VersionReply>(&body)) {
    version_queries_.on_reply(from, *versions);
  } else if (message.epoch < core_.topology.epoch(partition)) {
    network_.send(from, partition, EpochMismatch{});
  } else if (message.epoch == core_.topology.epoch(partition)) {
    if (const auto* found = std::get_if<FindLeaderReply>(&body)) {
      locator_.on_reply(from, partition, *found, now);
    }
    if (const auto* query = std::get_if<VersionQuery>(&body)) {
      version_responder_.on_query(from, partition, *query, now);
    } else if (holds(partition)) {
      receive_as_replica(from, message, now);
    }
  }
}

void Leadership::receive_request(NodeId from, const LeaderMessage& message,
                                 const ExecuteRequest& request, Now now) {
  const uint16_t partition = message.partition;
  // While a large request or its reply is in transit, answer status queries with kInProgress. The
  // small query or its answer could overtake the large message and make it appear lost.
  if (request.is_query() && now.mono_us < core_.large_work.extended_deadline_us(message.id)) {
    return network_.send(from, partition,
                         ExecuteReply{request.requester, request.id, request.attempt,
                                      ExecuteReply::Status::kInProgress, nullptr});
  }
  if (message.epoch == core_.topology.epoch(partition)) {
    if (request.leader != core_.self) {
      if (from == request.requester && monitor_.is_reachable(request.leader)) {
        return network_.send(request.leader, partition, request, message.id);
      }
    } else if (LogReplica* replica = find(partition);
               replica != nullptr && replica->on_execute(from, message.id, request, now)) {
      return context_.wake(partition);
    }
  }
  const auto status =
      request.is_query() ? ExecuteReply::Status::kDeposed : ExecuteReply::Status::kRefused;
  network_.send(from, partition,
                ExecuteReply{request.requester, request.id, request.attempt, status, nullptr});
}

void Leadership::receive_as_replica(NodeId from, const LeaderMessage& message, Now now) {
  const uint16_t partition = message.partition;
  core_.round_marks.observe_commit(partition, message.rounds.committed);
  // Entries that were sent before the last tombstone cleanup (reap round) could bring back deleted
  // data, so messages with such writes are ignored below.
  const bool is_clean = message.rounds.clean >= core_.round_marks.rounds(partition).committed;
  LogReplica& replica = open(partition);
  replica.check_role(now);
  const LeaderMessageBody& body = *message.body;
  if (const auto* append = std::get_if<AppendRequest>(&body)) {
    if (append->term < kTermMax && (is_clean || !has_effects(append->entries))) {
      replica.on_append(from, *append, now);
    }
  } else if (const auto* progress = std::get_if<AppendReply>(&body)) {
    replica.on_append_reply(from, *progress, now);
  } else if (const auto* vote = std::get_if<VoteReply>(&body)) {
    if (vote->promise.term < kTermMax && (is_clean || !has_effects(vote->entries))) {
      replica.on_vote_reply(from, *vote, now);
    }
  } else if (const auto* found = std::get_if<FindLeaderReply>(&body)) {
    replica.log().learn_commit(found->committed, now);
  } else if (awaits_split(partition, now)) {
    return;
  } else if (const auto* search = std::get_if<FindLeader>(&body)) {
    replica.on_find_leader(from, *search, now);
  } else if (const auto* request = std::get_if<VoteRequest>(&body);
             request != nullptr && request->term < kTermMax) {
    replica.on_vote_request(from, message.id, *request, now);
  }
}

void Leadership::on_stored(StoreToken token, bool ok) {
  const uint16_t partition = LogContext::partition_of(token);
  if (!ok && core::TableId::kind_of(token) == core::IdKind::kLogApply) {
    ++core_.metrics.storage_failures;
    core_.replicas.retire_actor(partition);
  }
  if (LogReplica* replica = find(partition); replica != nullptr) {
    replica->log().on_stored(token, ok);
    active_[partition] = true;
    if (ok) {
      // Run immediately only after a success. A failed write is retried at the next tick.
      context_.wake(partition);
    }
  }
}

void Leadership::on_new_cluster(Now now) {
  idle_.assign(idle_.size(), std::nullopt);
  early_elections_.schedule();
  locator_.restart_searches(now);
  for (const auto& replica : replicas_) {
    if (replica != nullptr) {
      replica->check_role(now);
      context_.wake(replica->log().partition());
    }
  }
}

void Leadership::on_liveness_changed(NodeId peer, Now now) {
  monitor_.on_liveness_changed(peer);
  early_elections_.schedule();
  if (core_.topology.is_up(peer)) {
    locator_.restart_searches(now);
  }
  for (const auto& replica : replicas_) {
    if (replica != nullptr && replica->leader() != nullptr) {
      replica->leader()->followers().contact(peer);
      context_.wake(replica->log().partition());
    }
  }
}

void Leadership::on_yield() {
  for (const auto& replica : replicas_) {
    if (replica != nullptr && replica->leader() != nullptr) {
      context_.wake(replica->log().partition());
    }
  }
}

size_t Leadership::count_transferable() const {
  const auto stays = [this](NodeId node) { return !core_.topology.is_departing(node); };
  return static_cast<size_t>(std::ranges::count_if(replicas_, [&](const auto& replica) {
    return replica != nullptr && replica->executor() != nullptr &&
           std::ranges::any_of(core_.topology.others_up(replica->log().partition()), stays);
  }));
}

bool Leadership::leads(uint16_t partition) const {
  LogReplica* replica = find(partition);
  return replica != nullptr && replica->executor() != nullptr;
}

bool Leadership::restore(const KeyRef& key, const State& state) {
  std::optional<LogRecord> record = decode_log_record(state);
  const auto layer = static_cast<uint32_t>(key.hash >> 32);
  if (!record || may_overflow(*record) || layer >= core_.topology.partitions().layers()) {
    return false;
  }
  open(core_.topology.partitions().in_layer(key.partition, layer))
      .log()
      .restore(static_cast<uint32_t>(key.hash), std::move(*record));
  return true;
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
  if (LogReplica* replica = find(partition); replica != nullptr && replica->executor() != nullptr) {
    replica->executor()->wake_procedure();
    context_.wake(partition);
  }
}

void Leadership::run_replica(uint16_t partition, Now now) {
  LogReplica* replica = find(partition);
  if (replica == nullptr) {
    return;
  }
  idle_[partition].reset();
  if (holds(partition)) {
    replica->run(now);
    if (replica->is_idle()) {
      idle_[partition] = IdleReplica{replica->log().promise().term, replica->acks_as_leader()};
      active_.erase(partition);
    } else {
      active_[partition] = replica->is_busy();
    }
    return;
  }
  // This node no longer stores the partition, so discard its log. That is safe because a move ends
  // only after the new replicas have caught up with the log.
  replica->log().release_waiters(/*gives_up=*/true, now);
  active_[partition] = true;
  if (core_.storage.accepts_writes()) {
    replica->log().erase_records();
    replicas_[partition].reset();
    active_.erase(partition);
  }
}

bool Leadership::run(Now now) {
  if (!core_.woken_retries.empty()) {
    for (const uint64_t ticket : core_.woken_retries.take_due(now.mono_us)) {
      const uint16_t partition = LogContext::partition_of(ticket);
      if (LogReplica* replica = find(partition);
          replica != nullptr && replica->executor() != nullptr) {
        replica->executor()->release(ticket);
        context_.wake(partition);
      }
    }
  }
  version_waits_.run(now);
  if (context_.runnable.empty() && !network_.has_local() && !locator_.has_changed() &&
      !steps_.has_mail() && !version_queries_.needs_run()) {
    return false;
  }
  steps_.run(now);
  version_queries_.run(now);
  for (const uint16_t partition : locator_.take_changed()) {
    forwarder_.review(partition, now);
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
  for (const uint16_t partition : runnable) {
    run_replica(partition, now);
  }
  return true;
}

void Leadership::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  monitor_.tick(now);
  locator_.tick(now);
  early_elections_.tick(now);
  splitter_.tick(now);
  forwarder_.tick(now);
  key_checks_.tick(now);
  version_waits_.tick(now);
  version_queries_.tick(now);
  const bool cleans_up = now.mono_us >= cleanup_at_us_;
  if (cleans_up) {
    cleanup_at_us_ = now.mono_us + kCleanupTickUs;
  }
  for (const auto& [partition, is_busy] : active_) {
    if (is_busy || cleans_up) {
      replicas_[partition]->tick(now);
      context_.wake(partition);
    }
  }
}

bool Leadership::needs_tick() const {
  return !active_.empty() || !context_.runnable.empty() || forwarder_.needs_tick() ||
         locator_.needs_tick() || key_checks_.needs_tick() || monitor_.needs_tick() ||
         splitter_.needs_tick() || !version_waits_.empty() || !version_queries_.empty() ||
         early_elections_.needs_tick();
}

void Leadership::expire_histories(Now now) {
  for (const auto& replica : replicas_) {
    if (replica != nullptr) {
      replica->log().history().expire(now);
    }
  }
}

bool Leadership::pause_procedures(const std::vector<NodeId>& nodes) {
  if (!is_paused()) {
    context_.pause.emplace(*this, nodes);
  }
  return std::ranges::none_of(replicas_, [](const std::unique_ptr<LogReplica>& replica) {
    return replica != nullptr && replica->executor() != nullptr &&
           replica->executor()->has_started_procedures();
  });
}

bool Leadership::settle_logs() {
  // While the disk rejects writes, a wait for log entries ends although they are not applied.
  return is_paused() && core_.storage.accepts_writes() &&
         context_.pause->settle(core_.topology.cluster().ring);
}

// The delayed procedures start at the next tick.
bool Leadership::resume_procedures() {
  const bool was_intact = is_paused() && context_.pause->is_intact();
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

core::PartitionLogs::Pending Leadership::find_pending(uint16_t partition, const KeyRef* key) const {
  if (find_idle(partition) != nullptr) {
    return {};
  }
  Pending found;
  for_each_layer(partition, [&](const LogReplica& replica) {
    if (!found) {
      found = replica.pending(key);
    }
  });
  return found;
}

void Leadership::wait(const Pending& entries, Callback then) {
  open(entries.partition).log().wait(entries, std::move(then));
}

bool Leadership::merge_stranded(const KeyRef& key, State* state) const {
  bool is_found = false;
  for_each_layer(key.partition, [&](const LogReplica& replica) {
    is_found = replica.log().merge_stranded(key, state) || is_found;
  });
  return is_found;
}

void Leadership::annotate(const KeyRef& key, Stamp written, ReplicateAck* ack) const {
  if (const IdleReplica* idle = find_idle(key.partition); idle != nullptr) {
    ack->term = idle->term;
    ack->is_leader = idle->is_leader;
    return;
  }
  for_each_layer(key.partition,
                 [&](const LogReplica& replica) { replica.annotate(key, written, ack); });
}

void Leadership::on_key_changed(const KeyRef& key) {
  version_responder_.on_key_changed(key);
  if (LogReplica* replica = find(key.partition);
      replica != nullptr && !idle_[key.partition] && replica->executor() != nullptr) {
    replica->executor()->working_set().on_key_changed(key);
  }
}

bool Leadership::may_apply(const KeyRef& key) const {
  bool is_found = false;
  for_each_layer(key.partition, [&](const LogReplica& replica) {
    is_found = is_found || replica.log().may_apply(key);
  });
  LogReplica* own = find(key.partition);
  const WorkingKey* used = own != nullptr && own->executor() != nullptr
                               ? own->executor()->working_set().find(key)
                               : nullptr;
  return is_found || (used != nullptr && used->may_be_written());
}

bool Leadership::bootstrap_position(uint16_t partition, LogPosition* position, Now now) {
  if (const LogReplica* replica = find(partition); replica != nullptr) {
    if (!replica->is_settled()) {
      locator_.verify(partition, now);
      return false;
    }
    *position = replica->log().entries().committed();
  }
  return !awaits_split(partition, now);
}

bool Leadership::has_reached(uint16_t partition, const LogPosition& position, Now now) {
  const LogReplica* replica = find(partition);
  if ((replica != nullptr ? replica->log().store().durable_last() : LogPosition{}) >= position) {
    return true;
  }
  locator_.verify(partition, now);
  return false;
}

}  // namespace kindred::atomic
