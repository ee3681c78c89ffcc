#include "replication/coordinator/coordinator.h"

#include <algorithm>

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

void Coordinator::refuse(const Origin& origin, OutcomeCode code, uint8_t needed, uint8_t seen) {
  Outcome refusal = failure(code);
  refusal.needed = needed;
  refusal.seen = seen;
  parts_.requests.answer(origin, std::move(refusal));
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
  if (is_write(operation.kind) && !origin.forwarded() &&
      merges_counters(core_.topology.keyspace_of(operation.key.key))) {
    if (const std::optional<Operation> write = types::as_counter_write(operation)) {
      return submit(origin, *write, now);
    }
  }
  if (core_.draining || parts_.requests.size() >= core_.config.operations_max) {
    ++core_.metrics.overload_refusals;
    if (core_.draining && origin.forwarded()) {
      return parts_.requests.refuse(origin);  // Another replica may be able to run the request.
    }
    return refuse(origin, OutcomeCode::kOverloaded);
  }
  const uint16_t partition = operation.key.partition;
  if (operation.kind == OpKind::kReadLocal && !origin.forwarded() &&
      core_.replicas.at(partition).state == core::ReplicaState::kNone) {
    return refuse(origin, OutcomeCode::kNotAReplica);
  }
  const QuorumScope scope = scope_of(origin, operation);
  const core::ResolvedQuorum& quorum = parts_.quorums.of(operation.quorum, operation.key, scope);
  if (quorum.error != core::RuleError::kNone) {
    return refuse(origin,
                  quorum.error == core::RuleError::kAboveReplicas ? OutcomeCode::kQuorumTooLarge
                                                                  : OutcomeCode::kNoReplicas,
                  quorum.refused, core_.topology.replica_count_of(partition));
  }
  if (quorum.write.durable > 0 && !core_.config.engine_can_sync && !is_read(operation.kind)) {
    return refuse(origin, OutcomeCode::kCannotSync);
  }
  CoordinatedOp& op = parts_.requests.make();
  op.origin = origin;
  op.kind = operation.kind;
  op.flags = operation.flags;
  op.database = operation.database;
  op.tag = operation.tag;
  op.key.assign(operation.key);
  op.spec = operation.quorum;
  op.scope = scope;
  op.epoch = core_.topology.epoch(partition);
  op.is_procedure = operation.modification == Modification::kProcedure;
  op.is_versioned = operation.is_versioned();
  parts_.quorums.assign(op, quorum);
  op.started_us = now.mono_us;
  const uint32_t timeout_ms = operation.quorum.timeout_ms;
  op.deadline_us = now.mono_us + (timeout_ms == 0 ? core_.topology.request_timeout_us()
                                                  : timeout_ms * core::kUsPerMs);
  op.mode = types::leaderless_mode(operation);
  op.needs_log = (op.kind == OpKind::kModify && op.mode == types::LeaderlessMode::kRefused) ||
                 ((op.kind == OpKind::kModify || op.kind == OpKind::kSet) && !op.is_sloppy() &&
                  asks_for_majority(core_, op));
  const uint64_t id = op.id;
  const auto by_slot = static_cast<uint16_t>(core_.topology.partitions().first_layer(partition));
  const bool is_ordered = op.kind == OpKind::kModify
                              ? !op.is_local()
                              : !op.is_versioned && asks_for_majority(core_, op);
  parts_.requests.pipelines().enter(op, by_slot, is_ordered, core_.topology.log_groups());
  parts_.router.route(op, operation, now);
  // A request that this node could answer alone has already finished and needs no timer.
  if (const CoordinatedOp* left = parts_.requests.find(id); left != nullptr) {
    parts_.requests.wake_at(*left, left->deadline_us);
  }
}

void Coordinator::on_new_partitions() {
  for (const uint64_t id : parts_.requests.ids()) {
    CoordinatedOp& op = *parts_.requests.find(id);
    op.key.set_partition(core_.topology.with_partition(op.key.ref()).partition);
    op.operation.key.partition = op.key.partition();
  }
}

void Coordinator::on_new_cluster(Now now) {
  if (const uint64_t grouping = core_.topology.log_groups().epoch;
      std::exchange(grouping_, grouping) != grouping) {
    // The leaders return these requests, so later ones must not be sent behind them.
    for (const uint64_t id : parts_.requests.ids()) {
      parts_.requests.find(id)->leader_sequence = 0;
    }
  }
  // This gives requests new ids, so it must not happen during the next loop.
  for (const uint64_t id : parts_.requests.ids_by_arrival()) {
    const CoordinatedOp* op = parts_.requests.find(id);
    if (op != nullptr && op->epoch != core_.topology.epoch(op->key.partition())) {
      parts_.router.recall_later_reads(*op, now);
    }
  }
  for (const uint64_t id : parts_.requests.ids_by_arrival()) {
    CoordinatedOp* op = parts_.requests.find(id);
    if (op != nullptr && op->epoch != core_.topology.epoch(op->key.partition())) {
      parts_.router.adopt_epoch(*op, now);
    }
  }
  parts_.leaderless.route_again(now);
}

void Coordinator::on_peer_down(NodeId peer, Now now) {
  for (const uint64_t id : parts_.requests.ids_by_arrival()) {
    CoordinatedOp* op = parts_.requests.find(id);
    if (op == nullptr) {
      continue;
    }
    if (op->stage == Stage::kForwarded && !op->tried.empty() && op->tried.back() == peer) {
      parts_.router.on_lost(*op, now);
    } else if (op->stage == Stage::kWriting) {
      parts_.writes.on_peer_down(*op, peer, now);
    } else if (op->stage == Stage::kReading) {
      parts_.reads.on_reply(peer, {.id = id, .status = FetchStatus::kFailed}, now);
    }
  }
}

void Coordinator::tick(Now now) {
  parts_.requests.expire(now, [this, now](uint64_t id) { on_due(id, now); });
  parts_.leaderless.run(now);
}

void Coordinator::on_due(uint64_t id, Now now) {
  CoordinatedOp* op = parts_.requests.find(id);
  if (op == nullptr) {
    return;
  }
  if (now.mono_us < op->deadline_us) {
    return on_timer(*op, /*is_due=*/false, now);
  }
  parts_.requests.extend_while_busy(*op, now);
  if (now.mono_us < op->deadline_us) {
    return on_timer(*op, /*is_due=*/false, now);  // This timer may also have been set for a retry.
  }
  const bool waits_for_coordinator = op->stage == Stage::kForwarded;
  const uint64_t key_until_us =
      op->started_us + (waits_for_coordinator ? kForwardedWorkFactor : 1) * timing::kExtensionUsMax;
  // Extend the deadline while large data is still being transferred or stored. Progress on the
  // partition's log counts too, because replicas delay a request until pending log entries for its
  // key are applied. That must not prolong a WAIT, whose client has chosen a timeout.
  const uint64_t log_id = log_progress_id(
      core_.topology.partitions().first_layer(core_.topology.log_group(op->key.partition())));
  if (const uint64_t extended_us = core_.peers.deadline_after(
          std::max(core_.peers.progress_us(op->id, op->key.hash(), key_until_us),
                   op->kind == OpKind::kWaitForReplicas
                       ? 0
                       : core_.peers.progress_us(op->id, log_id, key_until_us)));
      extended_us != 0) {
    const uint64_t due_us = extended_us + kLargeTimeoutFactor * core_.topology.request_timeout_us();
    if (now.mono_us < due_us) {
      op->deadline_us = due_us;
      return parts_.requests.wake_at(*op, due_us);
    }
  }
  on_timer(*op, /*is_due=*/true, now);
}

/// `is_due` is false for a timer that fires before the request's deadline.
void Coordinator::on_timer(CoordinatedOp& op, bool is_due, Now now) {
  switch (op.stage) {
    case Stage::kForwarded:
      return is_due ? parts_.router.on_due(op, now) : parts_.router.on_peer_slow(op, now);
    case Stage::kDelayed:
      return is_due ? parts_.router.on_due(op, now) : parts_.router.route(op, op.operation, now);
    case Stage::kBehindLog:
      return is_due ? parts_.router.on_due(op, now) : void();
    case Stage::kQueued:
      return is_due ? parts_.requests.fail(op, OutcomeCode::kOverloaded, 0, 0, now) : void();
    case Stage::kReading:
      return is_due ? parts_.reads.on_due(op, now) : parts_.reads.on_wait(op, now);
    case Stage::kWriting:
      return is_due ? parts_.writes.on_due(op, now) : parts_.writes.on_wait(op, now);
    case Stage::kAtLeader:
    case Stage::kHeld:
      return;
  }
}

const Origin* Coordinator::origin_of(uint64_t id) {
  const CoordinatedOp* op = parts_.requests.find(id);
  return op == nullptr ? nullptr : &op->origin;
}

bool Coordinator::is_writing(uint16_t partition) const {
  return parts_.requests.any_of([partition](const CoordinatedOp& op) {
    return op.written && op.key.partition() == partition;
  });
}

bool Coordinator::any_modified_key(const std::function<bool(const KeyRef&)>& holds) const {
  return parts_.requests.any_of([&holds](const CoordinatedOp& op) {
    return op.stage == Stage::kAtLeader && holds(op.key.ref());
  });
}

}  // namespace kindred::coordinator
