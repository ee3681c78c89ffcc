#include "replication/coordinator/leader_requests.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/coordinator/parts.h"

namespace kindred::coordinator {

namespace {

/// Pipelined requests on a group normally wait for each other. If kLongRunRequests of them
/// arrive within kLongRunSpan consecutive requests, sending them to the leader as one batch is
/// faster.
constexpr size_t kLongRunRequests = 4;
constexpr uint64_t kLongRunSpan = 32;
/// A large collection is read at the leader for this long after a write.
constexpr uint64_t kRecentWriteMs = 100;

uint8_t write_replicas(const core::QuorumRule& rule) {
  return std::max({rule.needed, rule.primary, rule.durable});
}

/// Restarts the timeout of a request whose key has moved to another log group, because that group
/// must first elect a leader and take over the key.
void restart_timeout(const core::ShardCore& core, CoordinatedOp& op, Now now) {
  if (op.spec.timeout_ms == 0) {
    op.deadline_us = std::max(op.deadline_us, core.peers.deadline_after(now.mono_us));
  }
}

/// Builds the message that sends `operation` to the leader, with the request's quorum and deadline.
atomic::Forwarder::Submission submission_of(const core::ShardCore& core, const CoordinatedOp& op,
                                            const Operation& operation) {
  KINDRED_ASSERT(!op.is_local(), "A local request never involves the leader.");
  atomic::Forwarder::Submission submission;
  submission.message.operation = std::make_shared<const OwnedOperation>(operation);
  submission.group = core.topology.log_group(operation.key.partition);
  submission.deadline_us = op.deadline_us;
  submission.may_fall_back = !op.needs_log;
  if (op.kind != OpKind::kRead) {
    const uint16_t partition = op.key.partition();
    const bool is_moving = core.topology.is_moving(partition);
    const uint8_t replicas = std::max(write_replicas(op.quorum.write),
                                      is_moving ? write_replicas(op.quorum.write_new) : uint8_t{0});
    // The leader must count acknowledgements if W exceeds a majority, or could do so after N has
    // been lowered. For a script or transaction, the leader looks up the W of each key itself.
    const bool may_outgrow = !op.is_procedure && (replicas > 2 || !op.spec.as_configured());
    const bool is_counted =
        is_moving || may_outgrow || replicas > core.topology.replica_count_of(partition) / 2 + 1;
    submission.message.replicas = is_counted ? replicas : 0;
    submission.message.synced = op.quorum.write.durable;
  }
  return submission;
}

}  // namespace

bool fall_back(core::ShardCore& core, CoordinatedOp& op) {
  if (op.is_local()) {
    return true;
  }
  if (!op.is_sloppy() && asks_for_majority(core, op)) {
    return false;
  }
  core.metrics.leaderless_requests += std::exchange(op.is_leaderless, true) ? 0 : 1;
  return true;
}

uint8_t LeaderRequests::replicas_needed(const CoordinatedOp& op) const {
  const uint16_t partition = op.key.partition();
  const size_t majority =
      atomic::Majority(core_, partition).size_for(core_.topology.replica_count_of(partition));
  return std::max(static_cast<uint8_t>(majority), write_replicas(op.quorum.write));
}

bool LeaderRequests::may_overlap(const CoordinatedOp& op, NodeId node) const {
  const uint16_t partition = op.key.partition();
  // Ordered requests take effect when they read or write the local state, so that must be in order.
  const CoordinatedOp* const previous = op.pipeline.before;
  const bool is_next_here = node == core_.self && (previous == nullptr || previous->has_loaded());
  if (is_read(op.kind)) {
    // A strict read can still succeed at a replica that sees the majority which this node misses.
    return !op.pipeline.is_ordered || op.is_leaderless ||
           (op.is_sloppy() && !atomic::is_majority_up(core_, partition)) ||
           (is_next_here && core_.replicas.serves(partition));
  }
  if (op.kind == OpKind::kModify && op.is_local()) {
    // The coordinator queues the writes of each key in the order of their arrival.
    const CoordinatedOp& before = *op.pipeline.before;
    return before.is_local() && before.key.ref().key == op.key.ref().key &&
           before.operation.value.size() < kLargeValueBytes;
  }
  if (op.kind == OpKind::kModify) {
    return node == core_.self;
  }
  // SETs that need a majority overlap only without one. Otherwise they are faster as one log entry.
  return op.kind == OpKind::kSet && !op.needs_log &&
         (!asks_for_majority(core_, op) ||
          (node == core_.self && !atomic::is_majority_up(core_, partition)));
}

bool LeaderRequests::starts_long_run(const CoordinatedOp& op) const {
  bool must_wait = op.pipeline.prefers_leader || !may_overlap(op, core_.self);
  size_t length = 0;
  for (const CoordinatedOp* one = &op;
       one != nullptr && length < kLongRunRequests && one->arrival - op.arrival < kLongRunSpan;
       one = one->pipeline.behind) {
    must_wait = must_wait || one->kind != op.kind;
    ++length;
  }
  return length == kLongRunRequests && must_wait && asks_for_majority(core_, op);
}

bool LeaderRequests::is_for_leader(const CoordinatedOp& op, const Operation& operation) const {
  if (op.kind == OpKind::kModify || op.needs_log || op.needs_leader) {
    return true;
  }
  if ((op.kind != OpKind::kRead && op.kind != OpKind::kSet) || !op.spec.as_configured() ||
      op.is_versioned || operation.value.size() >= kLargeValueBytes) {
    return false;
  }
  if (op.kind == OpKind::kRead && op.quorum.read.needed > 1 && !asks_for_majority(core_, op)) {
    // With a small quorum, an acknowledged write may not have reached the leader, so the read must
    // ask R replicas.
    return false;
  }
  return op.pipeline.before != nullptr
             ? op.pipeline.before->pipeline.runs_at == PipelinePosition::kLeader
             : starts_long_run(op);
}

bool is_read_at_leader(const core::ShardCore& core, const CoordinatedOp& op,
                       const core::LocalKeyState& held, Now now) {
  return held.large != nullptr && op.kind == OpKind::kRead && op.spec.as_configured() &&
         op.quorum.read.needed > 1 && asks_for_majority(core, op) &&
         stamp_unix_ms(held.state.highest_stamp()) + kRecentWriteMs +
                 2 * core.topology.farthest_us() / 1000 >=
             now.cluster_ms;
}

bool LeaderRequests::is_available(const CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  const bool has_replicas =
      op.kind == OpKind::kRead ||
      (core_.topology.old_replicas_up(partition) >= write_replicas(op.quorum.write) &&
       (!core_.topology.is_moving(partition) ||
        core_.topology.new_replicas_up(partition) >= write_replicas(op.quorum.write_new)));
  if (!has_replicas || op.is_leaderless || op.origin.as_fallback) {
    return false;
  }
  // A request that cannot run without a leader waits for an election as long as a majority is up.
  // It does not wait if local storage refuses writes, because the storage error is more useful to
  // the client than a timeout.
  const bool waits = op.needs_log && core_.storage.accepts_writes();
  return waits
             ? atomic::is_majority_up(core_, partition)
             : !parts_.leadership.locator().is_leaderless(core_.topology.log_group(partition), now);
}

void LeaderRequests::submit(CoordinatedOp& op, const Operation& operation, Now now) {
  ++(op.kind == OpKind::kRead ? core_.metrics.coordinated_reads : core_.metrics.coordinated_writes);
  op.stage = CoordinatedOp::Stage::kAtLeader;
  op.keep(operation);
  parts_.requests.extend_while_busy(op, now);
  atomic::Forwarder::Submission submission = submission_of(core_, op, op.operation);
  submission.message.after =
      op.pipeline.before != nullptr ? op.pipeline.before->leader_sequence : 0;
  submission.then = [this, id = op.id](Result result, const ExecuteReply* reply, Now later) {
    const Outcome* outcome = reply != nullptr ? reply->outcome.get() : nullptr;
    if (CoordinatedOp* waiting = parts_.requests.find(id); waiting != nullptr) {
      on_result(*waiting, result, outcome, later);
    }
  };
  atomic::SiteRequests& sites = parts_.leadership.site_requests();
  const NodeId client = op.origin.forwarded() ? op.origin.forwarding_node : core_.self;
  if (op.operation.blocking.ticket != 0) {
    submission.message.blocking = op.operation.blocking;
    submission.message.after = 0;
    submission.client = op.origin.client;
    return parts_.leadership.submit_blocking(std::move(submission), client, now);
  }
  op.leader_sequence = sites.applies_to(op.operation)
                           ? sites.submit(std::move(submission), client, now)
                           : parts_.leadership.forwarder().submit(std::move(submission), now);
}

void LeaderRequests::on_result(CoordinatedOp& op, Result result, const Outcome* outcome, Now now) {
  const bool is_key_in_doubt = result == Result::kDone && outcome->code == OutcomeCode::kKeyInDoubt;
  if (is_key_in_doubt && !op.needs_log && fall_back(core_, op)) {
    op.deadline_us = std::max(op.deadline_us, core_.peers.deadline_after(now.mono_us));
    result = Result::kReturned;
  }
  if (result == Result::kDone) {
    return parts_.requests.end(op, Outcome(*outcome), now);
  }
  if (result == Result::kRegrouped) {
    restart_timeout(core_, op, now);
  }
  parts_.requests.extend_while_busy(op, now);
  // A read can be repeated unless it would then see a later write of its own pipeline.
  const bool is_repeatable =
      op.kind == OpKind::kRead && !op.pipeline.is_overtaken &&
      (op.pipeline.behind == nullptr || !op.pipeline.behind->pipeline.is_under_way());
  if ((result == Result::kReturned || result == Result::kRegrouped || is_repeatable) &&
      now.mono_us < op.deadline_us) {
    parts_.requests.pipelines().take_back(op);
    // The partition's replicas may have changed in the meantime.
    parts_.requests.renew(op);
    op.stage = CoordinatedOp::Stage::kDelayed;
    return parts_.router.adopt_epoch(op, now);
  }
  Outcome error = failure(op.kind == OpKind::kRead     ? OutcomeCode::kNoQuorumRead
                          : result == Result::kUnknown ? OutcomeCode::kNoQuorumWrite
                                                       : OutcomeCode::kNoReplicas);
  error.needed = replicas_needed(op);
  if (error.code == OutcomeCode::kNoReplicas) {
    error.seen =
        std::min<uint8_t>(core_.topology.replicas_up(op.key.partition()), error.needed - 1);
    parts_.requests.pipelines().take_back(op);
  }
  ++core_.metrics.quorum_failures;
  parts_.requests.end(op, std::move(error), now);
}

}  // namespace kindred::coordinator
