#include "replication/coordinator/coordinator.h"

#include <algorithm>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/progress_ids.h"
#include "replication/base/assert.h"
#include "replication/core/local_reads.h"

namespace kindred::coordinator {

namespace {

/// Nodes respond more slowly while they handle large values, so allow this many request timeouts
/// between signs of progress.
constexpr uint64_t kLargeTimeoutFactor = 2;
/// Work on a large record can extend a request's deadline by up to kKeyWorkUsMax. For a forwarded
/// request the limit is multiplied by this factor, because the other node also has to transfer the
/// record.
constexpr uint64_t kForwardedWorkFactor = 5;

}  // namespace

Coordinator::Coordinator(core::ShardCore& core, replica::Replica& replica, core::KeyLoads& loads,
                         replica::CatchUps& catch_ups, atomic::Leadership& leadership,
                         PartitionWaits::Exchange exchange)
    : core_(core),
      requests_(core),
      quorums_(core, requests_),
      leader_(core, requests_, leadership,
              [this](CoordinatedOp& op, Now now) { route_returned(op, now); }),
      request_router_(core, requests_, leader_, *this),
      own_(core, requests_, loads),
      repairs_(core, replica),
      reads_(core, {requests_, request_router_, quorums_, own_, repairs_, catch_ups, *this,
                    leadership.splitter(), leadership.version_queries()}),
      partition_waits_(core, requests_, quorums_, std::move(exchange)),
      writes_(core, {requests_, request_router_, quorums_, own_, replica, leader_, leadership,
                     catch_ups, partition_waits_, reads_}),
      leaderless_writes_(core, {requests_, request_router_, quorums_, own_, reads_, writes_,
                                repairs_, catch_ups}) {}

void Coordinator::refuse(const Origin& origin, OutcomeCode code, uint8_t needed, uint8_t seen) {
  Outcome refusal = failure(code);
  refusal.needed = needed;
  refusal.seen = seen;
  requests_.answer(origin, std::move(refusal));
}

QuorumScope Coordinator::scope_of(const Origin& origin, const Operation& operation) const {
  if (!core_.topology.may_be_local(operation.key.partition) || operation.quorum.is_global ||
      operation.kind == OpKind::kExplain || operation.kind == OpKind::kWaitForReplicas ||
      (operation.kind == OpKind::kModify &&
       types::leaderless_mode(operation) == types::LeaderlessMode::kRefused)) {
    return QuorumScope::kGlobal;
  }
  if (origin.forwarded()) {
    return origin.is_local ? QuorumScope::kLocal : QuorumScope::kGlobal;
  }
  return core_.topology.scope_of(operation.key);
}

void Coordinator::submit(const Origin& origin, const Operation& operation, Now now) {
  const RequestScope request_scope(operation.tag);
  if (!core_.topology.has_cluster()) {
    return refuse(origin, OutcomeCode::kNoReplicas);
  }
  if (core_.draining || requests_.size() >= core_.config.operations_max) {
    ++core_.metrics.overload_refusals;
    if (core_.draining && origin.forwarded()) {
      return requests_.refuse(origin);  // Another replica may be able to run the request.
    }
    return refuse(origin, OutcomeCode::kOverloaded);
  }
  const uint16_t partition = operation.key.partition;
  if (operation.kind == OpKind::kReadLocal && !origin.forwarded() &&
      core_.replicas.at(partition).state == core::ReplicaState::kNone) {
    return refuse(origin, OutcomeCode::kNotAReplica);
  }
  const QuorumScope scope = scope_of(origin, operation);
  const core::ResolvedQuorum& quorum = quorums_.of(operation.quorum, operation.key, scope);
  if (quorum.error != core::RuleError::kNone) {
    return refuse(origin,
                  quorum.error == core::RuleError::kAboveReplicas ? OutcomeCode::kQuorumTooLarge
                                                                  : OutcomeCode::kNoReplicas,
                  quorum.refused, core_.topology.replica_count_of(partition));
  }
  if (quorum.write.durable > 0 && !core_.config.engine_can_sync && !is_read(operation.kind)) {
    return refuse(origin, OutcomeCode::kCannotSync);
  }
  CoordinatedOp& op = requests_.make();
  op.origin = origin;
  op.kind = operation.kind;
  op.flags = operation.flags;
  op.tag = operation.tag;
  op.key.assign(operation.key);
  op.spec = operation.quorum;
  op.scope = scope;
  op.epoch = core_.topology.epoch(partition);
  op.is_procedure = operation.modification == Modification::kProcedure;
  op.is_versioned = operation.is_versioned();
  quorums_.assign(op, quorum);
  op.started_us = now.mono_us;
  const uint32_t timeout_ms = operation.quorum.timeout_ms;
  op.deadline_us = now.mono_us + (timeout_ms == 0 ? core_.topology.request_timeout_us()
                                                  : timeout_ms * core::kUsPerMs);
  op.mode = types::leaderless_mode(operation);
  op.may_run_leaderless = op.kind == OpKind::kModify &&
                          op.mode != types::LeaderlessMode::kRefused &&
                          (op.is_sloppy() || !asks_for_majority(core_, op));
  const uint64_t id = op.id;
  const auto by_slot = static_cast<uint16_t>(core_.topology.partitions().first_layer(partition));
  const bool is_ordered = op.kind == OpKind::kModify
                              ? !op.is_local()
                              : !op.is_versioned && asks_for_majority(core_, op);
  requests_.pipelines().enter(op, is_ordered ? core_.topology.log_group(by_slot) : by_slot,
                              is_ordered, core_.topology.log_groups().epoch);
  request_router_.route(op, operation, now);
  // A request that this node could answer alone has already finished and needs no timer.
  if (const CoordinatedOp* left = requests_.find(id); left != nullptr) {
    requests_.wake_at(*left, left->deadline_us);
  }
}

/// Committing an entry takes other sites, so neither a local request nor a WAIT for a known write
/// of a local key may depend on it.
bool Coordinator::waits_for_log(const CoordinatedOp& op, const Operation& operation) const {
  if (op.kind == OpKind::kWaitForReplicas && !operation.context.empty()) {
    return core_.topology.scope_of(operation.key) == QuorumScope::kGlobal;
  }
  return !op.is_local();
}

void Coordinator::run(CoordinatedOp& op, const Operation& operation, Now now) {
  const auto entries = core_.logs->pending(operation.key).ignoring_prepared_if(op.is_leaderless);
  if (entries && waits_for_log(op, operation)) {
    op.keep(operation);
    return wait_for_log(op, entries, now);
  }
  if (entries && op.kind == OpKind::kRead && core::may_predate_second_site(core_, entries, now)) {
    op.keep(operation);
    return wait_for_log(op, entries.ignoring_prepared_if(true), now);
  }
  begin(op, operation, now);
}

void Coordinator::wait_for_log(CoordinatedOp& op, const core::GroupLogs::Pending& entries,
                               Now arrival) {
  // If a prepared two-phase transaction holds the key, send the request to the leader, the only
  // replica that is sure to learn the outcome. A forwarded SET must wait here instead, because the
  // leader would not respect its timestamp limit (`fence`).
  const bool may_divert =
      op.kind == OpKind::kRead || (op.kind == OpKind::kSet && !op.origin.forwarded());
  if (entries.is_prepared && may_divert && op.fallback_for == 0 && asks_for_majority(core_, op) &&
      leader_.is_available(op, arrival)) {
    op.needs_leader = true;
    return request_router_.route_again(op, arrival);
  }
  // After the wait, a read of a busy collection would go to the leader anyway.
  if (core::LocalKeyState held;
      op.kind == OpKind::kRead && op.fallback_for == 0 && core_.store.peek(op.key.ref(), &held) &&
      is_read_at_leader(core_, op, held, arrival) && leader_.is_available(op, arrival)) {
    op.needs_leader = true;
    return request_router_.route_again(op, arrival);
  }
  op.stage = Stage::kBehindLog;
  core_.logs->wait(entries, [this, id = op.id](bool is_decided, Now now) {
    CoordinatedOp* waiting = requests_.find(id);
    if (waiting == nullptr) {
      return;
    }
    if (!is_decided && !fall_back(core_, *waiting)) {
      return on_log_undecided(*waiting, now);
    }
    begin(*waiting, waiting->operation, now);
  });
}

/// Handles a request whose key has a log entry that no leader has committed or discarded. While a
/// majority of the replicas is up, the request waits for a new leader. Otherwise it fails.
void Coordinator::on_log_undecided(CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  if (!atomic::is_majority_up(core_, partition)) {
    const uint8_t needed = is_read(op.kind) ? op.quorum.read.needed : op.quorum.write.needed;
    return requests_.fail(op, OutcomeCode::kNoReplicas, needed,
                          std::min<size_t>(core_.topology.replicas_up(partition), needed - 1), now);
  }
  if (core_.storage.accepts_writes()) {
    return request_router_.delay(op, now);
  }
  op.stage = Stage::kDelayed;
  request_router_.on_due(op, now);
}

/// Routes a request again after the leader returned it unexecuted. The partition's replicas may
/// have changed in the meantime.
void Coordinator::route_returned(CoordinatedOp& op, Now now) {
  requests_.renew(op);
  op.stage = Stage::kDelayed;
  adopt_epoch(op, now);
}

void Coordinator::begin(CoordinatedOp& op, const Operation& operation, Now now) {
  if (is_read(operation.kind) || operation.kind == OpKind::kReadLocal) {
    ++core_.metrics.coordinated_reads;
    op.read.time_ms = operation.forwarded_ms;
    if (operation.has_flag(op_flag::kWantAnswer) || operation.has_flag(op_flag::kWantState)) {
      op.keep(operation);
    }
    return reads_.begin(op, now);
  }
  if (operation.kind == OpKind::kWaitForReplicas) {
    op.quorum.write.needed =
        static_cast<uint8_t>(std::clamp<int64_t>(operation.replicas_wanted, 0,
                                                 core_.topology.cluster().ring.list_length()) +
                             1);
    return writes_.begin(op, operation, now);
  }
  if (operation.kind == OpKind::kRemove && operation.context.empty()) {
    return requests_.end(op, Outcome{}, now);
  }
  ++core_.metrics.coordinated_writes;
  switch (operation.kind) {
    case OpKind::kModify:
      KINDRED_ASSERT(op.may_run_leaderless,
                     "Only commands whose effects can be merged run without a leader.");
      if (!fall_back(core_, op)) {
        return requests_.fail(op, OutcomeCode::kNoReplicas, op.quorum.write.needed, 0, now);
      }
      op.keep(operation);
      return leaderless_writes_.begin(op, now);
    case OpKind::kSet:
      return begin_set(op, operation, now);
    default:
      return writes_.begin(op, operation, now);
  }
}

/// Starts a SET. In a keyspace without last-write-wins, the SET first reads from R replicas, so
/// that it replaces every version a client could have seen. Concurrent writes remain as siblings.
void Coordinator::begin_set(CoordinatedOp& op, const Operation& operation, Now now) {
  const Keyspace* keyspace = core_.topology.keyspace_of(operation.key.key);
  if (keyspace == nullptr || keyspace->has_registers) {
    return writes_.begin(op, operation, now);
  }
  if (!quorums_.writers_are_up(op, now)) {
    return;
  }
  op.keep(operation);
  op.write.covers_read = true;
  reads_.begin(op, now);
}

void Coordinator::write_over_read(CoordinatedOp& op, Now now) {
  return op.kind == OpKind::kModify ? leaderless_writes_.write_over_read(op, now)
                                    : writes_.begin_over_read(op, now);
}

void Coordinator::on_new_partitions() {
  for (const uint64_t id : requests_.ids()) {
    CoordinatedOp& op = *requests_.find(id);
    op.key.set_partition(core_.topology.with_partition(op.key.ref()).partition);
    op.operation.key.partition = op.key.partition();
  }
}

void Coordinator::on_new_cluster(Now now) {
  if (const uint64_t grouping = core_.topology.log_groups().epoch;
      std::exchange(grouping_, grouping) != grouping) {
    // The leaders return these requests, so later ones must not be sent behind them.
    for (const uint64_t id : requests_.ids()) {
      requests_.find(id)->leader_sequence = 0;
    }
  }
  // This gives requests new ids, so it must not happen during the next loop.
  for (const uint64_t id : requests_.ids_by_arrival()) {
    const CoordinatedOp* op = requests_.find(id);
    if (op != nullptr && op->epoch != core_.topology.epoch(op->key.partition())) {
      request_router_.recall_later_reads(*op, now);
    }
  }
  for (const uint64_t id : requests_.ids_by_arrival()) {
    CoordinatedOp* op = requests_.find(id);
    if (op != nullptr && op->epoch != core_.topology.epoch(op->key.partition())) {
      adopt_epoch(*op, now);
    }
  }
  leaderless_writes_.queues().route_again(now);
}

/// Continues the request under the partition's current configuration (epoch). Responses from the
/// previous epoch are discarded, because the set of replicas may have changed.
void Coordinator::adopt_epoch(CoordinatedOp& op, Now now) {
  op.epoch = core_.topology.epoch(op.key.partition());
  const bool was_answered =
      (op.stage == Stage::kReading && op.read.phase == ReadState::Phase::kAnswered) ||
      WriteHints::is_settling(op);
  if (was_answered) {
    return;  // Only read repair or hints remain, and they need no new quorum.
  }
  if (op.stage == Stage::kAtLeader || op.write.order.phase == WriteOrder::Phase::kRepeating) {
    return;  // The Forwarder retries the request at the next leader.
  }
  const uint8_t wait_count = op.quorum.write.needed;
  if (op.is_local() && !core_.topology.may_be_local(op.key.partition())) {
    op.scope = QuorumScope::kGlobal;
    // A request that has started without the leader must also finish without it.
    op.is_leaderless = op.stage != Stage::kHeld && op.stage != Stage::kDelayed;
  }
  quorums_.assign(op, quorums_.of(op.spec, op.key.ref(), op.scope));
  if (op.stage == Stage::kForwarded) {
    return;  // The node to which the request was forwarded handles the configuration change.
  }
  if (op.kind == OpKind::kWaitForReplicas) {
    op.quorum.write.needed = wait_count;
  }
  if (op.quorum.error != core::RuleError::kNone) {
    return fail(op, OutcomeCode::kNoReplicas, op.quorum.refused,
                core_.topology.replica_count_of(op.key.partition()), now);
  }
  if (op.stage == Stage::kQueued || op.stage == Stage::kHeld) {
    return;  // The request is routed again when it leaves its queue.
  }
  if (op.stage == Stage::kBehindLog) {
    return request_router_.route_again(op, now);
  }
  if (op.stage == Stage::kDelayed) {
    return request_router_.route(op, op.operation, now);
  }
  const bool is_untouched = op.write.phase == WriteState::Phase::kLoading;
  if (op.stage == Stage::kReading || (is_untouched && op.reads_first())) {
    return reads_.begin_again(op, now);
  }
  if (!is_untouched) {
    return writes_.send_to_new_replicas(op, now);
  }
  if (own_.is_lost(op)) {
    request_router_.route_again(op, now);
  }
}

void Coordinator::fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen, Now now) {
  if (op.stage == Stage::kWriting) {
    return writes_.fail(op, code, needed, seen, now);
  }
  requests_.fail(op, code, needed, seen, now);
}

void Coordinator::on_peer_down(NodeId peer, Now now) {
  for (const uint64_t id : requests_.ids_by_arrival()) {
    CoordinatedOp* op = requests_.find(id);
    if (op == nullptr) {
      continue;
    }
    if (op->stage == Stage::kForwarded && !op->tried.empty() && op->tried.back() == peer) {
      request_router_.on_lost(*op, now);
    } else if (op->stage == Stage::kWriting) {
      writes_.on_peer_down(*op, peer, now);
    } else if (op->stage == Stage::kReading) {
      reads_.on_reply(peer, {.id = id, .status = FetchStatus::kFailed}, now);
    }
  }
}

void Coordinator::tick(Now now) {
  core_.unresponsive.expire(now);
  requests_.expire(now, [this, now](uint64_t id) { on_due(id, now); });
  leaderless_writes_.run(now);
}

/// Returns the deadline that follows from the reports of busy nodes, or 0 if none applies.
uint64_t Coordinator::busy_deadline_us(const CoordinatedOp& op) const {
  if (op.spec.timeout_ms != 0) {
    return 0;  // The client has chosen how long to wait.
  }
  const auto start_for = [&](const auto& nodes) {
    return core_.busy.timeout_start_us({nodes.data(), nodes.size()}, op.started_us);
  };
  const WriteState& write = op.write;
  const bool awaits_acks = op.stage == Stage::kWriting && !write.waiting.empty();
  const uint64_t start_us = awaits_acks
                                ? std::max(start_for(write.waiting), start_for(write.refused))
                                : core_.busy.timeout_start_us(op.key.partition(), op.started_us);
  return start_us > op.started_us ? start_us + core_.topology.request_timeout_us() : 0;
}

void Coordinator::on_due(uint64_t id, Now now) {
  CoordinatedOp* op = requests_.find(id);
  if (op == nullptr) {
    return;
  }
  if (now.mono_us < op->deadline_us) {
    return on_wait(*op, now);
  }
  if (const uint64_t due_us = busy_deadline_us(*op); now.mono_us < due_us) {
    op->deadline_us = due_us;
    requests_.wake_at(*op, due_us);
    return on_wait(*op, now);  // This timer may also have been set for a retry.
  }
  const bool waits_for_coordinator = op->stage == Stage::kForwarded;
  const uint64_t key_until_us =
      op->started_us +
      (waits_for_coordinator ? kForwardedWorkFactor : 1) * core::LargeWork::kKeyWorkUsMax;
  // Extend the deadline while large data is still being transferred or stored. Progress on the
  // partition's log counts too, because replicas delay a request until pending log entries for its
  // key are applied.
  const uint64_t log_id = atomic::log_progress_id(
      core_.topology.partitions().first_layer(core_.topology.log_group(op->key.partition())));
  if (const uint64_t extended_us = core_.large_work.deadline_after(
          std::max(core_.large_work.progress_us(op->id, op->key.hash(), key_until_us),
                   core_.large_work.progress_us(op->id, log_id, key_until_us)));
      extended_us != 0) {
    const uint64_t due_us = extended_us + kLargeTimeoutFactor * core_.topology.request_timeout_us();
    if (now.mono_us < due_us) {
      op->deadline_us = due_us;
      return requests_.wake_at(*op, due_us);
    }
  }
  switch (op->stage) {
    case Stage::kForwarded:
    case Stage::kDelayed:
      return request_router_.on_due(*op, now);
    case Stage::kReading:
      return reads_.on_due(*op, now);
    case Stage::kWriting:
      return writes_.on_due(*op, now);
    case Stage::kBehindLog:
      op->stage = Stage::kDelayed;
      return request_router_.on_due(*op, now);
    case Stage::kQueued:
      return fail(*op, OutcomeCode::kOverloaded, 0, 0, now);
    case Stage::kAtLeader:
    case Stage::kHeld:
      return;
  }
}

/// Handles a timer that fires before the request's deadline.
void Coordinator::on_wait(CoordinatedOp& op, Now now) {
  switch (op.stage) {
    case Stage::kForwarded:
      return request_router_.on_peer_slow(op, now);
    case Stage::kDelayed:
      return request_router_.route(op, op.operation, now);
    case Stage::kReading:
      return reads_.on_wait(op, now);
    case Stage::kWriting:
      return writes_.on_wait(op, now);
    case Stage::kAtLeader:
    case Stage::kBehindLog:
    case Stage::kQueued:
    case Stage::kHeld:
      return;
  }
}

const Origin* Coordinator::origin_of(uint64_t id) {
  const CoordinatedOp* op = requests_.find(id);
  return op == nullptr ? nullptr : &op->origin;
}

bool Coordinator::is_writing(uint16_t partition) const {
  return requests_.any_of([partition](const CoordinatedOp& op) {
    return op.written && op.key.partition() == partition;
  });
}

bool Coordinator::any_modified_key(const std::function<bool(const KeyRef&)>& holds) const {
  return requests_.any_of([&holds](const CoordinatedOp& op) {
    return op.stage == Stage::kAtLeader && holds(op.key.ref());
  });
}

}  // namespace kindred::coordinator
