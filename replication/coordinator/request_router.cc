#include "replication/coordinator/request_router.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/coordinator/parts.h"
#include "replication/core/local_reads.h"
#include "replication/ports/pipeline_status.h"

namespace kindred::coordinator {

namespace {

/// A node that is working on a large record reports progress several times within this interval.
constexpr uint64_t kLargeSilenceUs = timing::kProgressIntervalUs * 5;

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
         op.kind == OpKind::kWaitForReplicas || op.needs_log;
}

/// Committing an entry takes other sites, so neither a local request nor a WAIT for a known write
/// of a local key may depend on it.
bool waits_for_log(const core::Topology& topology, const CoordinatedOp& op,
                   const Operation& operation) {
  if (op.kind == OpKind::kWaitForReplicas && !operation.context.empty()) {
    return topology.scope_of(operation.key) == QuorumScope::kGlobal;
  }
  return !op.is_local();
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
  // A write for the leader reaches this line only if this node cannot reach one. Unless the write
  // can run without a leader, it is forwarded, because another replica may still reach one.
  return !op.needs_log &&
         (op.kind != OpKind::kModify || op.origin.forwarded() || is_first_choice(op));
}

/// Returns true if this node is the first healthy replica of its site. Without a leader,
/// collection writes all run on that replica, so that each sees the earlier ones.
bool RequestRouter::is_first_choice(const CoordinatedOp& op) const {
  for (const NodeId node : core_.topology.group(op.key.partition(), op.scope).live) {
    if (node == core_.self) {
      return true;
    }
    if (!core_.peers.is_unresponsive(node) && !core_.topology.is_departing(node) &&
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
    if (!core_.peers.is_unresponsive(node) &&
        !(suits_any_replica(op) && core_.peers.has_faster(node, {others.data(), others.size()}))) {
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
  run(op, operation, now);
}

void RequestRouter::route(CoordinatedOp& op, const Operation& operation, Now now) {
  KINDRED_ASSERT(!op.written, "A stored write is never routed again, because it would run twice.");
  if (is_swapped(op)) [[unlikely]] {
    follow_swap(op, operation, now);
  } else if (parts_.leader.takes(op, operation, now)) {
    op.leader_group = core_.topology.log_group(op.key.partition());
    if (admit(op, operation, PipelinePosition::kLeader, now)) {
      parts_.leader.submit(op, operation, now);
    }
  } else if (operation.blocking.ticket != 0) {
    // Only the node that sends a pop to the leader can ask for its outcome again.
    if (cannot_store(op)) {
      return parts_.requests.fail(op, core_.storage.write_error(), 0, 0, now);
    }
    const uint8_t needed = parts_.leader.replicas_needed(op);
    const size_t up = core_.topology.replicas_up(op.key.partition());
    parts_.requests.fail(op, OutcomeCode::kNoReplicas, needed, std::min<size_t>(up, needed - 1U),
                         now);
  } else if (!runs_here(op)) {
    route_elsewhere(op, operation, now);
  } else if (admit(op, operation, core_.self, now)) {
    run(op, operation, now);
  }
}

bool RequestRouter::is_swapped(const CoordinatedOp& op) const {
  return op.database != Operation::kUnselected &&
         core_.topology.cluster().database(database_of(op.key.ref().key)).number != op.database;
}

/// Gives the request the key of the same name in the database that now has its number. It keeps
/// its place in the pipeline and its quorums, so it fails if that key needs others.
void RequestRouter::follow_swap(CoordinatedOp& op, const Operation& operation, Now now) {
  const membership::ClusterConfig& cluster = core_.topology.cluster();
  const DatabaseId id = cluster.database_numbered(static_cast<uint8_t>(op.database));
  const std::string_view name = key_name(op.key.ref().key);
  const std::string full = full_key(id, cluster.key_groups().slot_of(id, name), name);
  const KeyRef key = core_.config.make_key(full, core_.topology.partitions());
  const bool is_migrating = cluster.key_migration.is_under_way() &&
                            cluster.other_key_groups().slot_of(id, name) != key.slot;
  // A causal context is valid only for the key from which it was read.
  if (key.partition != op.key.partition() || is_migrating || !operation.context.empty() ||
      core_.topology.keyspace_of(full) != core_.topology.keyspace_of(op.key.ref().key)) {
    return parts_.requests.fail(op, OutcomeCode::kKeyMigrating, 0, 0, now);
  }
  op.keep(operation);
  op.batch.reset();
  parts_.requests.key_queues().leave(op);
  op.key.assign(key);
  op.operation.key = op.key.ref();
  route(op, op.operation, now);
}

/// Returns true if the connection's request order allows `node` to run the request now. Otherwise
/// holds or fails the request.
bool RequestRouter::admit(CoordinatedOp& op, const Operation& operation, NodeId node, Now now) {
  recall_later_reads(op, now);
  if (const PipelineStatus* status = op.origin.pipeline.status;
      status != nullptr && status->has_failed()) {
    parts_.requests.pipelines().take_back(op);
    parts_.requests.end(op, status->refusal(), now);
    return false;
  }
  const bool may_overlap = op.pipeline.before != nullptr && parts_.leader.may_overlap(op, node);
  const PipelineQueues::Admission decision =
      parts_.requests.pipelines().admit(op, node, may_overlap, now);
  if (decision == PipelineQueues::Admission::kLater) {
    const CoordinatedOp* before = op.pipeline.before;
    op.pipeline.prefers_leader |=
        before != nullptr && before->pipeline.runs_at == core_.self && !before->has_loaded();
    hold(op, operation, now);
  } else if (decision == PipelineQueues::Admission::kNever) {
    parts_.requests.fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  return decision == PipelineQueues::Admission::kNow;
}

void RequestRouter::hold(CoordinatedOp& op, const Operation& operation, Now now) {
  op.keep(operation);
  op.stage = Stage::kHeld;
  op.held_us = now.mono_us;
  // Let the key's next queued write start. This request may be waiting for that very write.
  op.batch.reset();
  parts_.requests.key_queues().leave(op);
}

void RequestRouter::recall_later_reads(const CoordinatedOp& op, Now now) {
  if (op.kind != OpKind::kRead || !op.pipeline.is_ordered) {
    return;
  }
  for (CoordinatedOp* later = op.pipeline.behind;
       later != nullptr && later->kind == OpKind::kRead && later->pipeline.runs_at == core_.self;
       later = later->pipeline.behind) {
    if (later->stage != Stage::kHeld) {
      parts_.requests.renew(*later);
      restore_operation(*later);
      later->read.caught_up.clear();
      later->stage = Stage::kHeld;
      later->held_us = now.mono_us;
    }
    later->pipeline.runs_at = 0;
    later->pipeline.prefers_leader = true;
  }
}

bool RequestRouter::route_woken(Now now) {
  const bool any_woken = parts_.requests.pipelines().has_woken();
  while (parts_.requests.pipelines().has_woken()) {
    CoordinatedOp* op = parts_.requests.find(parts_.requests.pipelines().take_woken());
    if (op != nullptr && op->stage == Stage::kReading &&
        op->read.phase == ReadState::Phase::kAwaitingTurn) {
      parts_.reads.complete(*op, now);
      continue;
    }
    if (op == nullptr || op->stage != Stage::kHeld) {
      continue;
    }
    op->started_us += now.mono_us - op->held_us;
    op->deadline_us += now.mono_us - op->held_us;
    op->stage = Stage::kDelayed;
    parts_.requests.renew(*op);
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
    return parts_.requests.refuse(op);
  }
  parts_.requests.pipelines().take_back(op);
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
  if (to == 0 && op.origin.pipeline.writes && !op.pipeline.is_first()) {
    return hold(op, operation, now);  // Failing now would also stop the earlier requests.
  }
  if (to == 0 && (cannot_store(op) || has_tried(op, core_.self))) {
    return parts_.requests.fail(op, core_.storage.write_error(), 0, 0, now);
  }
  if (to == 0) {
    const uint8_t needed = is_read(op.kind) ? op.quorum.read.needed
                           : op.needs_log   ? parts_.leader.replicas_needed(op)
                                            : op.quorum.write.needed;
    return parts_.requests.fail(op, OutcomeCode::kNoReplicas, needed,
                                core_.topology.group(op.key.partition(), op.scope).serving.up, now);
  }
  if (admit(op, operation, to, now)) {
    forward(op, operation, to, as_fallback, now);
  }
}

void RequestRouter::route_again(CoordinatedOp& op, Now now) {
  parts_.requests.renew(op);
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
    op.operation.database = op.database;
    op.operation.key = op.key.ref();
    op.operation.quorum = op.spec;
  }
}

bool RequestRouter::divert_to_leader(CoordinatedOp& op, Now now) {
  if (op.fallback_for != 0 || !asks_for_majority(core_, op) ||
      !parts_.leader.is_available(op, now)) {
    return false;
  }
  --(op.kind == OpKind::kRead ? core_.metrics.coordinated_reads : core_.metrics.coordinated_writes);
  op.needs_leader = true;
  route_again(op, now);
  return true;
}

bool RequestRouter::await_leader(CoordinatedOp& op, Now now) {
  if (divert_to_leader(op, now)) {
    return true;
  }
  // A single replica has no other clock to disagree with.
  const size_t replicas = core_.topology.replica_count_of(op.key.partition());
  if (op.is_sloppy() || !asks_for_majority(core_, op) || replicas == 1 ||
      2U * op.quorum.read.needed <= replicas) {
    return false;
  }
  --core_.metrics.coordinated_reads;
  restore_operation(op);
  delay(op, now);
  return true;
}

void RequestRouter::leave(CoordinatedOp& op, Now now) {
  const bool stays = op.fallback_for != 0 || op.kind == OpKind::kReadLocal ||
                     op.kind == OpKind::kExplain || op.kind == OpKind::kWaitForReplicas;
  const core::DamagedKeys& damage = core_.store.damage();
  if (!op.written && damage.is_lost(op.key.hash())) {
    return parts_.requests.fail(op, OutcomeCode::kDamaged, 0, 0, now);
  }
  if (stays || op.written) {
    return parts_.requests.fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  op.may_succeed_later = op.may_succeed_later || damage.is_repairing(op.key.hash());
  op.tried.push_back(core_.self);
  route_again(op, now);
}

/// The request is routed again after a short delay or when a new cluster configuration arrives. It
/// gets a new id, so that a late or duplicate refusal of the earlier attempt is ignored.
void RequestRouter::delay(CoordinatedOp& op, Now now) {
  recall_later_reads(op, now);
  parts_.requests.renew(op);
  parts_.requests.pipelines().take_back(op);
  op.stage = Stage::kDelayed;
  op.tried.clear();
  op.may_succeed_later = false;
  parts_.requests.wake_at(op, now.mono_us + core::kEpochRetryUs);
}

void RequestRouter::forward(CoordinatedOp& op, const Operation& operation, NodeId to,
                            bool as_fallback, Now now) {
  KINDRED_ASSERT(!op.origin.forwarded(),
                 "Only the node that a client is connected to forwards its request.");
  ++core_.metrics.forwarded_requests;
  op.stage = Stage::kForwarded;
  op.keep(operation);
  if (op.kind == OpKind::kRead) {
    op.operation.forwarded_ms = now.cluster_ms;
  }
  op.tried.push_back(to);
  if (op.kind == OpKind::kWaitForReplicas) {
    // The coordinator may use the whole timeout before it reports its count.
    op.deadline_us += peer_timeout_us(op);
    parts_.requests.wake_at(op, op.deadline_us);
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
  return core::Peers::kUnresponsiveUs + core_.topology.distance_us(op.tried.back()) +
         (op.is_local() ? 0 : 2 * core_.topology.partition_distance_us(op.key.partition()));
}

void RequestRouter::start_peer_timer(CoordinatedOp& op, Now now) {
  op.forwarded_us = now.mono_us;
  if (now.mono_us + peer_timeout_us(op) < op.deadline_us) {
    parts_.requests.wake_at(op, now.mono_us + peer_timeout_us(op));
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
  core_.peers.note_unanswered(op.tried.back(), now);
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
      return parts_.requests.wake_at(op, halfway_us(op));
    }
    next = next_candidate(op, QuorumScope::kGlobal);
  }
  if (next != 0 && !core_.peers.is_unresponsive(next)) {
    op.may_succeed_later = true;  // The slow replica can still serve the read if this one refuses.
    forward(op, op.operation, next, /*as_fallback=*/false, now);
  }
}

void RequestRouter::on_lost(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return route(op, op.operation, now);
  }
  parts_.requests.fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, 0, now);
}

void RequestRouter::on_due(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, op.quorum.read.needed, 0, now);
  }
  const bool is_untouched = op.stage != Stage::kForwarded;
  parts_.requests.fail(op, is_untouched ? OutcomeCode::kNoReplicas : OutcomeCode::kNoQuorumWrite,
                       op.quorum.write.needed, 0, now);
}

void RequestRouter::on_reply(NodeId from, const ForwardReply& reply, Now now) {
  core_.peers.note_answer(from);
  if (reply.outcome != nullptr) {
    // The client's next write must get a higher timestamp than the one just acknowledged.
    core_.clock.observe(now.cluster_ms, reply.outcome->dot.stamp);
  }
  CoordinatedOp* op = parts_.requests.find(reply.id);
  if (op == nullptr || op->stage != Stage::kForwarded || op->tried.empty()) {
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
    core_.peers.note_latency(from, now.mono_us - op->started_us,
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
  parts_.requests.end(*op, std::move(outcome), now);
}

void RequestRouter::run(CoordinatedOp& op, const Operation& operation, Now now) {
  const auto entries = core_.logs->pending(operation.key).ignoring_prepared_if(op.is_leaderless);
  if (entries && waits_for_log(core_.topology, op, operation)) {
    op.keep(operation);
    return wait_for_log(op, entries, now);
  }
  if (entries && op.kind == OpKind::kRead && core::may_predate_second_site(core_, entries, now)) {
    op.keep(operation);
    return wait_for_log(op, entries.ignoring_prepared_if(true), now);
  }
  begin(op, operation, now);
}

void RequestRouter::wait_for_log(CoordinatedOp& op, const core::GroupLogs::Pending& entries,
                                 Now now) {
  // If a prepared two-phase transaction holds the key, send the request to the leader, the only
  // replica that is sure to learn the outcome.
  const bool may_divert = op.kind == OpKind::kRead || op.kind == OpKind::kSet;
  const auto is_busy_collection = [&] {
    // After the wait, a read of a busy collection would go to the leader anyway.
    core::LocalKeyState held;
    return op.kind == OpKind::kRead && core_.store.peek(op.key.ref(), &held) &&
           is_read_at_leader(core_, op, held, now);
  };
  if (op.fallback_for == 0 &&
      ((entries.is_prepared && may_divert && asks_for_majority(core_, op)) ||
       is_busy_collection()) &&
      parts_.leader.is_available(op, now)) {
    op.needs_leader = true;
    return route_again(op, now);
  }
  op.stage = Stage::kBehindLog;
  const auto then = [this](CoordinatedOp& waited, bool is_decided, Now later) {
    // A replica with a full disk may have dropped an acknowledged write, so another one must read.
    const bool may_be_stale = core_.storage.is_deleting_only && is_read(waited.kind) &&
                              !waited.is_sloppy() && !waited.is_local();
    // A local read goes on, but its reply must not claim to include every acknowledged write.
    waited.is_leaderless |= !is_decided && waited.is_local() && waited.kind == OpKind::kRead;
    is_decided || (!may_be_stale && fall_back(core_, waited))
        ? begin(waited, waited.operation, later)
        : on_log_undecided(waited, later);
  };
  core_.logs->wait(entries, parts_.requests.resume(op, then));
}

/// Handles a request whose key has a log entry that no leader has committed or discarded. While a
/// majority of the replicas is up, the request waits for a new leader. Otherwise it fails.
void RequestRouter::on_log_undecided(CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  if (!atomic::is_majority_up(core_, partition)) {
    const uint8_t needed = is_read(op.kind) ? op.quorum.read.needed : op.quorum.write.needed;
    return parts_.requests.fail(op, OutcomeCode::kNoReplicas, needed,
                                std::min<size_t>(core_.topology.replicas_up(partition), needed - 1),
                                now);
  }
  if (cannot_store(op) || (core_.storage.is_deleting_only && is_read(op.kind))) {
    return leave(op, now);
  }
  core_.storage.accepts_writes() ? delay(op, now) : on_due(op, now);
}

void RequestRouter::begin(CoordinatedOp& op, const Operation& operation, Now now) {
  if (is_read(operation.kind) || operation.kind == OpKind::kReadLocal) {
    ++core_.metrics.coordinated_reads;
    op.read.time_ms = operation.forwarded_ms;
    if (operation.has_flag(op_flag::kWantAnswer) || operation.has_flag(op_flag::kWantState)) {
      op.keep(operation);
    }
    return parts_.reads.begin(op, now);
  }
  if (operation.kind == OpKind::kWaitForReplicas) {
    op.quorum.write.needed =
        static_cast<uint8_t>(std::clamp<int64_t>(operation.replicas_wanted, 0,
                                                 core_.topology.cluster().ring.list_length()) +
                             1);
    return parts_.writes.begin(op, operation, now);
  }
  if (operation.kind == OpKind::kRemove && operation.context.empty()) {
    return parts_.requests.end(op, Outcome{}, now);
  }
  KINDRED_ASSERT(!op.needs_log, "Only writes whose effects can be merged bypass the log.");
  ++core_.metrics.coordinated_writes;
  switch (operation.kind) {
    case OpKind::kModify:
      if (!fall_back(core_, op)) {
        return parts_.requests.fail(op, OutcomeCode::kNoReplicas, op.quorum.write.needed, 0, now);
      }
      op.keep(operation);
      return parts_.leaderless.begin(op, now);
    case OpKind::kSet:
      return begin_set(op, operation, now);
    default:
      return parts_.writes.begin(op, operation, now);
  }
}

/// Starts a SET. In a keyspace without last-write-wins, the SET first reads from R replicas, so
/// that it replaces every version a client could have seen. Concurrent writes remain as siblings.
void RequestRouter::begin_set(CoordinatedOp& op, const Operation& operation, Now now) {
  const Keyspace* keyspace = core_.topology.keyspace_of(operation.key.key);
  if (keyspace == nullptr || keyspace->has_registers) {
    return parts_.writes.begin(op, operation, now);
  }
  if (!parts_.quorums.writers_are_up(op, now)) {
    return;
  }
  op.keep(operation);
  op.write.covers_read = true;
  parts_.reads.begin(op, now);
}

void RequestRouter::adopt_epoch(CoordinatedOp& op, Now now) {
  op.epoch = core_.topology.epoch(op.key.partition());
  const bool was_answered =
      (op.stage == Stage::kReading && op.read.phase == ReadState::Phase::kAnswered) ||
      WriteHints::is_settling(op);
  if (was_answered) {
    return;  // Only read repair or hints remain, and they need no new quorum.
  }
  if (op.stage == Stage::kAtLeader) {
    return;  // The Forwarder retries the request at the next leader.
  }
  const uint8_t wait_count = op.quorum.write.needed;
  if (op.is_local() && !core_.topology.may_be_local(op.key.partition())) {
    op.scope = QuorumScope::kGlobal;
    // A request that has started without the leader must also finish without it.
    op.is_leaderless = op.stage != Stage::kHeld && op.stage != Stage::kDelayed;
  }
  parts_.quorums.assign(op, parts_.quorums.of(op.spec, op.key.ref(), op.scope));
  if (op.stage == Stage::kForwarded) {
    return;  // The node to which the request was forwarded handles the configuration change.
  }
  if (op.kind == OpKind::kWaitForReplicas) {
    op.quorum.write.needed = wait_count;
  }
  if (op.quorum.error != core::RuleError::kNone) {
    return parts_.writes.fail(op, OutcomeCode::kNoReplicas, op.quorum.refused,
                              core_.topology.replica_count_of(op.key.partition()), now);
  }
  if (op.stage == Stage::kQueued || op.stage == Stage::kHeld) {
    return;  // The request is routed again when it leaves its queue.
  }
  if (op.stage == Stage::kBehindLog) {
    return route_again(op, now);
  }
  if (op.stage == Stage::kDelayed) {
    return route(op, op.operation, now);
  }
  const bool is_untouched = op.write.phase == WriteState::Phase::kLoading;
  if (op.stage == Stage::kReading || (is_untouched && op.reads_first())) {
    return parts_.reads.begin_again(op, now);
  }
  if (!is_untouched) {
    return parts_.writes.send_to_new_replicas(op, now);
  }
  if (parts_.own.is_lost(op)) {
    route_again(op, now);
  }
}

}  // namespace kindred::coordinator
