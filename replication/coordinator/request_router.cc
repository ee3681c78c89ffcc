#include "replication/coordinator/request_router.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::coordinator {

namespace {

/// A node that is working on a large record reports progress several times within this interval.
constexpr uint64_t kLargeSilenceUs = 250'000;

bool has_tried(const CoordinatedOp& op, NodeId node) {
  return std::ranges::find(op.tried, node) != op.tried.end();
}

/// Returns true if the request's latency depends only on its coordinator and the fastest replicas.
bool suits_any_replica(const CoordinatedOp& op) {
  return op.kind == OpKind::kRead || op.kind == OpKind::kPut || op.kind == OpKind::kRemove;
}

/// Returns true if a fallback node cannot run the request, because it inspects the replicas
/// themselves or its effect cannot be merged.
bool needs_replica(const CoordinatedOp& op) {
  return op.kind == OpKind::kReadLocal || op.kind == OpKind::kExplain ||
         op.kind == OpKind::kWaitForReplicas ||
         (op.kind == OpKind::kModify && !op.may_run_leaderless);
}

}  // namespace

/// Returns true if the request is a write and local storage is refusing writes.
bool RequestRouter::cannot_store(const CoordinatedOp& op) const {
  return is_write(op.kind) && !core_.storage.accepts_writes();
}

bool RequestRouter::runs_here(const CoordinatedOp& op) const {
  if (cannot_store(op) || has_tried(op, core_.self)) {
    return false;
  }
  if (core_.yields && op.kind != OpKind::kReadLocal) {
    if (const NodeId other = next_candidate(op, op.scope);
        other != 0 && !core_.topology.is_departing(other)) {
      return false;
    }
  }
  const uint16_t partition = op.key.partition();
  const bool able = core_.replicas.serves(partition);
  if (!able && op.kind != OpKind::kReadLocal) {
    return false;
  }
  // An atomic command reaches this line only if this node cannot reach a leader. Unless the command
  // can run without one, it is forwarded, because another replica may still reach a leader.
  return op.kind != OpKind::kModify ||
         (op.may_run_leaderless && (op.origin.forwarded() || is_first_choice(op)));
}

/// Returns true if this node is the first healthy replica of its site. Without a leader,
/// collection writes all run on that replica, so that each sees the earlier ones.
bool RequestRouter::is_first_choice(const CoordinatedOp& op) const {
  for (const NodeId node : core_.topology.group(op.key.partition(), op.scope).live) {
    if (node == core_.self) {
      return true;
    }
    if (!core_.unresponsive.contains(node) && !core_.topology.is_departing(node) &&
        !has_tried(op, node)) {
      return false;
    }
  }
  return false;
}

/// Returns the nearest replica to forward the request to, or 0 if none is left. Unresponsive
/// replicas are tried late, and those that are about to stop are tried last.
NodeId RequestRouter::next_candidate(const CoordinatedOp& op, QuorumScope scope) const {
  NodeId unresponsive = 0;
  NodeId departing = 0;
  const auto& others = core_.topology.group(op.key.partition(), scope).others;
  for (const NodeId node : others) {
    if (has_tried(op, node)) {
      continue;
    }
    if (core_.topology.is_departing(node)) {
      departing = departing != 0 ? departing : node;
      continue;
    }
    if (!core_.unresponsive.contains(node) &&
        !(suits_any_replica(op) && has_faster_peer(core_, node, {others.data(), others.size()}))) {
      return node;
    }
    unresponsive = unresponsive != 0 ? unresponsive : node;
  }
  return unresponsive != 0 ? unresponsive : departing;
}

/// Returns true if a fallback node may run the request when no fully bootstrapped replica is
/// reachable.
bool RequestRouter::may_use_fallback(const CoordinatedOp& op) const {
  return op.is_sloppy() && !needs_replica(op) && !core_.topology.owners(op.key.partition()).empty();
}

/// Returns the first healthy fallback node that has not been tried, or 0 if there is none.
NodeId RequestRouter::next_fallback(const CoordinatedOp& op) {
  for (const NodeId node : core_.topology.fallbacks(op.key.partition(), op.scope)) {
    // To act as a fallback, this node must be able to store hints. It must also know the
    // partition's latest tombstone cleanup round, or the replicas would reject its hints as
    // outdated.
    const bool is_able = node != core_.self ||
                         (!cannot_store(op) && core_.replicas.at(op.key.partition()).knows_round);
    if (core_.topology.is_up(node) && is_able && !has_tried(op, node)) {
      return node;
    }
  }
  return 0;
}

void RequestRouter::run_as_fallback(CoordinatedOp& op, const Operation& operation, Now now) {
  if (!admit(op, operation, core_.self, now)) {
    return;
  }
  const auto owners = core_.topology.owners(op.key.partition());
  // Stand in for a replica within the scope, and preferably for one that is down.
  op.fallback_for = *std::ranges::min_element(owners, {}, [&](NodeId node) {
    return std::pair(!core_.topology.is_in_scope(node, op.scope), core_.topology.is_up(node));
  });
  ++core_.metrics.fallback_coordinated;
  runner_.run(op, operation, now);
}

void RequestRouter::route(CoordinatedOp& op, const Operation& operation, Now now) {
  KINDRED_ASSERT(!op.written, "A stored write is never routed again, because it would run twice.");
  if (leader_.takes(op, operation, now)) {
    op.leader_group = core_.topology.log_group(op.key.partition());
    if (admit(op, operation, PipelinePosition::kLeader, now)) {
      leader_.submit(op, operation, now);
    }
  } else if (!runs_here(op)) {
    route_elsewhere(op, operation, now);
  } else if (admit(op, operation, core_.self, now)) {
    runner_.run(op, operation, now);
  }
}

/// Returns true if the connection's request order allows `node` to run the request now. Otherwise
/// holds or fails the request.
bool RequestRouter::admit(CoordinatedOp& op, const Operation& operation, NodeId node, Now now) {
  recall_later_reads(op, now);
  const bool may_overlap = op.pipeline.before != nullptr && leader_.may_overlap(op, node);
  const PipelineQueues::Admission decision =
      requests_.pipelines().admit(op, node, may_overlap, now);
  if (decision == PipelineQueues::Admission::kLater) {
    const CoordinatedOp* before = op.pipeline.before;
    op.pipeline.prefers_leader |=
        before != nullptr && before->pipeline.runs_at == core_.self && !before->has_loaded();
    op.keep(operation);
    op.stage = CoordinatedOp::Stage::kHeld;
    op.held_us = now.mono_us;
    // Let the key's next queued write start. This request may be waiting for that very write.
    op.batch.reset();
  } else if (decision == PipelineQueues::Admission::kNever) {
    requests_.fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  return decision == PipelineQueues::Admission::kNow;
}

void RequestRouter::recall_later_reads(const CoordinatedOp& op, Now now) {
  if (op.kind != OpKind::kRead || !op.pipeline.is_ordered) {
    return;
  }
  for (CoordinatedOp* later = op.pipeline.behind;
       later != nullptr && later->kind == OpKind::kRead && later->pipeline.runs_at == core_.self;
       later = later->pipeline.behind) {
    if (later->stage != CoordinatedOp::Stage::kHeld) {
      requests_.renew(*later);
      restore_operation(*later);
      later->read.caught_up.clear();
      later->stage = CoordinatedOp::Stage::kHeld;
      later->held_us = now.mono_us;
    }
    later->pipeline.runs_at = 0;
    later->pipeline.prefers_leader = true;
  }
}

bool RequestRouter::route_woken(Now now) {
  const bool any_woken = requests_.pipelines().has_woken();
  while (requests_.pipelines().has_woken()) {
    CoordinatedOp* op = requests_.find(requests_.pipelines().take_woken());
    if (op != nullptr && op->stage == CoordinatedOp::Stage::kReading &&
        op->read.phase == ReadState::Phase::kAwaitingTurn) {
      runner_.answer_read(*op, now);
      continue;
    }
    if (op == nullptr || op->stage != CoordinatedOp::Stage::kHeld) {
      continue;
    }
    op->started_us += now.mono_us - op->held_us;
    op->deadline_us += now.mono_us - op->held_us;
    op->stage = CoordinatedOp::Stage::kDelayed;
    requests_.renew(*op);
    route(*op, op->operation, now);
  }
  return any_woken;
}

void RequestRouter::route_elsewhere(CoordinatedOp& op, const Operation& operation, Now now) {
  if (op.origin.forwarded()) {
    const bool is_replica = core_.topology.cluster().holds(op.key.partition(), core_.self);
    if (op.origin.as_fallback && !is_replica && may_use_fallback(op) && !cannot_store(op) &&
        core_.replicas.at(op.key.partition()).knows_round) {
      return run_as_fallback(op, operation, now);
    }
    return requests_.refuse(op);
  }
  requests_.pipelines().take_back(op);
  NodeId to = next_candidate(op, op.scope);
  if (to == 0 && op.may_succeed_later) {
    return delay(op, now);
  }
  if (to == 0 && may_use_other_sites(op)) {
    to = next_candidate(op, QuorumScope::kGlobal);  // That replica uses the quorum of its own site.
  }
  const bool as_fallback = to == 0 && may_use_fallback(op);
  if (as_fallback) {
    to = next_fallback(op);
    if (to == core_.self) {
      return run_as_fallback(op, operation, now);
    }
  }
  if (to == 0 && (cannot_store(op) || has_tried(op, core_.self))) {
    return requests_.fail(op, core_.storage.write_error(), 0, 0, now);
  }
  if (to == 0) {
    const uint8_t needed = is_read(op.kind) ? op.quorum.read.needed
                           : op.kind == OpKind::kModify && !op.may_run_leaderless
                               ? leader_.replicas_needed(op)
                               : op.quorum.write.needed;
    return requests_.fail(op, OutcomeCode::kNoReplicas, needed,
                          core_.topology.group(op.key.partition(), op.scope).serving.up, now);
  }
  if (admit(op, operation, to, now)) {
    forward(op, operation, to, as_fallback, now);
  }
}

void RequestRouter::route_again(CoordinatedOp& op, Now now) {
  requests_.renew(op);
  restore_operation(op);
  route(op, op.operation, now);
}

/// Prepares a request that has run here for being routed again. A plain read keeps no operation.
void RequestRouter::restore_operation(CoordinatedOp& op) {
  op.fallback_for = 0;
  const bool was_kept = (op.flags & (op_flag::kWantAnswer | op_flag::kWantState)) != 0;
  if (!was_kept && (op.kind == OpKind::kRead || op.kind == OpKind::kExplain)) {
    op.operation = Operation{};
    op.operation.kind = op.kind;
    op.operation.flags = op.flags;
    op.operation.key = op.key.ref();
    op.operation.quorum = op.spec;
  }
}

bool RequestRouter::divert_to_leader(CoordinatedOp& op, Now now) {
  if (op.fallback_for != 0 || !asks_for_majority(core_, op) || !leader_.is_available(op, now)) {
    return false;
  }
  --(op.kind == OpKind::kRead ? core_.metrics.coordinated_reads : core_.metrics.coordinated_writes);
  op.needs_leader = true;
  route_again(op, now);
  return true;
}

void RequestRouter::leave(CoordinatedOp& op, Now now) {
  const bool stays = op.fallback_for != 0 || op.kind == OpKind::kReadLocal ||
                     op.kind == OpKind::kExplain || op.kind == OpKind::kWaitForReplicas;
  const core::DamagedKeys& damage = core_.store.damage();
  if (!op.written && damage.is_lost(op.key.hash())) {
    return requests_.fail(op, OutcomeCode::kDamaged, 0, 0, now);
  }
  if (stays || op.written) {
    return requests_.fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  op.may_succeed_later = op.may_succeed_later || damage.is_repairing(op.key.hash());
  op.tried.push_back(core_.self);
  route_again(op, now);
}

/// The request is routed again after a short delay or when a new cluster configuration arrives. It
/// gets a new id, so that a late or duplicate refusal of the earlier attempt is ignored.
void RequestRouter::delay(CoordinatedOp& op, Now now) {
  recall_later_reads(op, now);
  requests_.renew(op);
  requests_.pipelines().take_back(op);
  op.stage = CoordinatedOp::Stage::kDelayed;
  op.tried.clear();
  op.may_succeed_later = false;
  requests_.wake_at(op, now.mono_us + core::kEpochRetryUs);
}

void RequestRouter::forward(CoordinatedOp& op, const Operation& operation, NodeId to,
                            bool as_fallback, Now now) {
  KINDRED_ASSERT(!op.origin.forwarded(),
                 "Only the node that a client is connected to forwards its request.");
  ++core_.metrics.forwarded_requests;
  op.stage = CoordinatedOp::Stage::kForwarded;
  op.keep(operation);
  if (op.kind == OpKind::kRead) {
    op.operation.forwarded_ms = now.cluster_ms;
  } else if (op.kind == OpKind::kSet) {
    op.fence = as_fallback ? 0 : leader_.fence_for(op, to, now);
    op.operation.fence = op.fence;
  }
  op.tried.push_back(to);
  if (op.kind == OpKind::kWaitForReplicas) {
    // The coordinator may use the whole timeout before it reports its count.
    op.deadline_us += peer_timeout_us(op);
    requests_.wake_at(op, op.deadline_us);
  } else {
    start_peer_timer(op, now);
  }
  const Forward message{.id = op.id,
                        .epoch = core_.topology.epoch(op.key.partition()),
                        .operation = &op.operation,
                        .as_fallback = as_fallback,
                        .is_local = op.is_local()};
  core_.ports.send(to, message);
}

/// Returns how long the node that runs a forwarded request may take before it counts as
/// unresponsive. With the global scope, that node may itself need two round trips to other sites.
uint64_t RequestRouter::peer_timeout_us(const CoordinatedOp& op) const {
  return core::UnresponsivePeers::kTimeoutUs + core_.topology.distance_us(op.tried.back()) +
         (op.is_local() ? 0 : 2 * core_.topology.partition_distance_us(op.key.partition()));
}

void RequestRouter::start_peer_timer(CoordinatedOp& op, Now now) {
  op.forwarded_us = now.mono_us;
  if (now.mono_us + peer_timeout_us(op) < op.deadline_us) {
    requests_.wake_at(op, now.mono_us + peer_timeout_us(op));
  }
}

void RequestRouter::on_peer_slow(CoordinatedOp& op, Now now) {
  if (op.kind == OpKind::kWaitForReplicas || now.mono_us < op.forwarded_us + peer_timeout_us(op)) {
    return;  // This timer belongs to an earlier attempt, which was refused.
  }
  if (const uint64_t progress_us = core_.large.progress_us(op.key.hash());
      progress_us != 0 && now.mono_us < progress_us + kLargeSilenceUs) {
    return start_peer_timer(op, now);  // The peer is still working on a large record for this key.
  }
  core_.unresponsive.add(op.tried.back(), now);
  if (op.fence != 0) {
    return leader_.watch(op.tried.back()) || !leader_.is_available(op, now)
               ? requests_.wake_at(op, now.mono_us + 1)
               : on_lost(op, now);
  }
  // A read can be retried elsewhere. A write cannot, because the slow node may still execute it.
  if (is_read(op.kind)) {
    retry_slow_read(op, now);
  }
}

void RequestRouter::retry_slow_read(CoordinatedOp& op, Now now) {
  NodeId next = next_candidate(op, op.scope);
  if (next == 0 && may_use_other_sites(op) &&
      core_.topology.group(op.key.partition(), op.scope).serving.up <= 1) {
    // Another site may lack recent writes, so the site's only replica gets much longer to reply.
    if (now.mono_us < halfway_us(op)) {
      return requests_.wake_at(op, halfway_us(op));
    }
    next = next_candidate(op, QuorumScope::kGlobal);
  }
  if (next != 0 && !core_.unresponsive.contains(next)) {
    forward(op, op.operation, next, /*as_fallback=*/false, now);
  }
}

void RequestRouter::on_lost(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return route(op, op.operation, now);
  }
  if (op.fence != 0 && leader_.is_available(op, now)) {
    return leader_.take_over(op, {}, 0, now);
  }
  requests_.fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, 0, now);
}

void RequestRouter::on_due(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return requests_.fail(op, OutcomeCode::kNoQuorumRead, op.quorum.read.needed, 0, now);
  }
  const bool is_untouched = op.stage == CoordinatedOp::Stage::kDelayed;
  requests_.fail(op, is_untouched ? OutcomeCode::kNoReplicas : OutcomeCode::kNoQuorumWrite,
                 op.quorum.write.needed, 0, now);
}

void RequestRouter::on_reply(NodeId from, const ForwardReply& reply, Now now) {
  core_.unresponsive.heard(from);
  if (reply.outcome != nullptr) {
    // The client's next write must get a higher timestamp than the one just acknowledged.
    core_.clock.observe(now.cluster_ms, reply.outcome->dot.stamp);
  }
  CoordinatedOp* op = requests_.find(reply.id);
  if (op == nullptr || op->stage != CoordinatedOp::Stage::kForwarded || op->tried.empty()) {
    return;
  }
  // Accept a late reply to a read that has been retried elsewhere. Otherwise the read could never
  // succeed when all replicas are slow.
  const bool is_late_read = is_read(op->kind) && reply.status == ForwardStatus::kDone &&
                            reply.outcome != nullptr && reply.outcome->code == OutcomeCode::kOk &&
                            has_tried(*op, from);
  if (op->tried.back() != from && !is_late_read) {
    return;
  }
  switch (reply.status) {
    case ForwardStatus::kStale:
      core_.ports.request_cluster_config(from);
      return delay(*op, now);
    case ForwardStatus::kBehind:
      // The peer's cluster configuration is outdated. Try another replica, which may be up to date.
      op->may_succeed_later = true;
      [[fallthrough]];
    case ForwardStatus::kRefused:
      return route(*op, op->operation, now);
    case ForwardStatus::kDone:
    case ForwardStatus::kOverloaded:
      break;
  }
  if (suits_any_replica(*op) && op->tried.front() == from) {
    core_.unresponsive.note_reply(from, now.mono_us - op->started_us,
                                  core_.topology.partition_distance_us(op->key.partition()), now);
  }
  Outcome outcome;
  if (reply.status == ForwardStatus::kOverloaded || reply.outcome == nullptr) {
    outcome.code = OutcomeCode::kOverloaded;
  } else {
    outcome = *reply.outcome;
    outcome.strict = outcome.strict && core_.topology.is_in_scope(from, op->scope);
    outcome.value.own();
    outcome.state.own();
    for (ReplicaReport& report : outcome.replicas) {
      report.state.own();
    }
  }
  if (op->fence != 0 && outcome.code == OutcomeCode::kOk && !outcome.applied) {
    return take_back_set(*op, outcome, now);
  }
  if (outcome.needs_confirmation && !op->is_local()) {
    leader_.confirm(*op, outcome.dot, now);
  }
  requests_.end(*op, std::move(outcome), now);
}

/// Hands a forwarded SET to the leader after its coordinator could not finish it within the
/// timestamp limit `fence`. The outcome's dot is zero if the coordinator wrote nothing.
void RequestRouter::take_back_set(CoordinatedOp& op, const Outcome& outcome, Now now) {
  if (!outcome.dot.is_zero()) {
    return leader_.take_over(op, outcome.dot, static_cast<Stamp>(outcome.integer), now);
  }
  op.needs_leader = true;
  op.operation.fence = 0;
  op.tried.clear();
  route_again(op, now);
}

}  // namespace kindred::coordinator
