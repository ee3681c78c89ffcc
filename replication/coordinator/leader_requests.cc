#include "replication/coordinator/leader_requests.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"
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
/// How long a write that has its quorum waits for the leader's acknowledgement before it explicitly
/// asks the leader for confirmation.
constexpr uint64_t kLeaderAckWaitUs = timing::kPeerTimeoutUs / 4;
/// How often a write checks on a replica or a later SET for which it waits.
constexpr uint64_t kOrderWatchUs = 1'000;

bool is_lone(const core::ShardCore& core, const CoordinatedOp& op) {
  return core.topology.replica_count_of(op.key.partition()) == 1 &&
         !core.topology.is_moving(op.key.partition());
}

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
  submission.may_fall_back = op.kind != OpKind::kModify || op.may_run_leaderless;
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

/// Returns true if a later SET of the same key and pipeline is running concurrently with `op`.
bool has_running_successor(const CoordinatedOp& op) {
  for (const CoordinatedOp* later = op.pipeline.behind;
       later != nullptr && later->pipeline.dispatched_us != 0; later = later->pipeline.behind) {
    if (later->pipeline.is_under_way() && later->key.ref().key == op.key.ref().key) {
      return true;
    }
  }
  return false;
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
    return !op.pipeline.is_ordered || op.is_leaderless ||
           !atomic::is_majority_up(core_, partition) ||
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
  // Pipelined SETs may run concurrently only if none can end up at a leader, which could reorder
  // them. Without a reachable majority there is no leader, but that argument holds only for SETs
  // that run here: another node may still reach a majority.
  return op.kind == OpKind::kSet &&
         ((is_next_here && is_lone(core_, op)) || !asks_for_majority(core_, op) ||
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
  if (op.kind == OpKind::kModify || op.needs_leader) {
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
  const bool waits =
      op.kind == OpKind::kModify && !op.may_run_leaderless && core_.storage.accepts_writes();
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

Stamp LeaderRequests::fence_for(const CoordinatedOp& op, NodeId coordinator, Now now) {
  const Keyspace* keyspace = core_.topology.keyspace_of(op.key.ref().key);
  const bool is_fenced = (keyspace == nullptr || keyspace->has_registers) &&
                         op.operation.value.size() < kLargeValueBytes &&
                         asks_for_majority(core_, op) && is_available(op, now);
  const uint64_t arrival_ms = now.cluster_ms + core_.topology.distance_us(coordinator) / 2 / 1000;
  return is_fenced ? std::max(stamp_at_ms(arrival_ms), core_.clock.highest()) + atomic::kFenceWindow
                   : 0;
}

/// Asks the leader to confirm or repeat the quorum write `dot`. For a repetition, `set` holds the
/// value and the timestamp to exceed.
void LeaderRequests::send_write(CoordinatedOp& op, Purpose purpose, Operation set, const Dot& dot,
                                bool may_fall_back, OnResult then, Now now) {
  core_.metrics.restamped_writes += purpose == Purpose::kRepeatSet ? 1 : 0;
  set.kind = OpKind::kSet;
  set.key = op.key.ref();
  set.quorum = op.spec;
  parts_.requests.extend_while_busy(op, now);
  atomic::Forwarder::Submission submission = submission_of(core_, op, set);
  submission.message.purpose = purpose;
  submission.message.dot = dot;
  submission.may_fall_back = may_fall_back;
  submission.then =
      parts_.requests.resume(op, [then = std::move(then)](CoordinatedOp& waiting, Result result,
                                                          const ExecuteReply* reply, Now later) {
        then(waiting, result, reply != nullptr ? reply->outcome.get() : nullptr, later);
      });
  parts_.leadership.forwarder().submit(std::move(submission), now);
}

void LeaderRequests::take_over(CoordinatedOp& op, const Dot& dot, Stamp highest, Now now) {
  op.stage = CoordinatedOp::Stage::kAtLeader;
  op.operation.stamp_above = highest;
  const auto then = [this, dot, highest](CoordinatedOp& waiting, Result result,
                                         const Outcome* outcome, Now later) {
    if (result == Result::kRegrouped) {
      restart_timeout(core_, waiting, later);
      return take_over(waiting, dot, highest, later);
    }
    const bool is_written = result == Result::kDone && outcome->applied;
    on_result(waiting, is_written ? result : Result::kUnknown, outcome, later);
  };
  send_write(op, Purpose::kRepeatSet, op.operation, dot.is_zero() ? Dot{op.fence, 0} : dot,
             /*may_fall_back=*/op.is_sloppy(), then, now);
}

void LeaderRequests::confirm(CoordinatedOp& write, const Dot& dot, Now now) {
  if (write.pipeline.connection == kNoConnection) {
    return;
  }
  CoordinatedOp& op = parts_.requests.make();
  op.kind = OpKind::kSet;
  op.stage = CoordinatedOp::Stage::kAtLeader;
  op.has_replied = true;
  op.key = write.key;
  op.scope = QuorumScope::kGlobal;
  op.epoch = write.epoch;
  op.spec = {};
  op.quorum = {};  // The write has met its own.
  op.started_us = now.mono_us;
  op.deadline_us = core_.peers.deadline_after(now.mono_us);
  op.write.dot = dot;
  parts_.requests.pipelines().enter_confirmation(op, write);
  send_confirmation(op, now);
}

/// If the confirmation fails, so has the leader, and the next one reads the key from a majority.
void LeaderRequests::send_confirmation(CoordinatedOp& op, Now now) {
  const auto then = [this](CoordinatedOp& waiting, Result result, const Outcome*, Now later) {
    if (result != Result::kRegrouped) {
      return parts_.requests.free(waiting);
    }
    restart_timeout(core_, waiting, later);
    send_confirmation(waiting, later);
  };
  send_write(op, Purpose::kConfirmWrite, Operation(), op.write.dot, /*may_fall_back=*/true, then,
             now);
}

void LeaderRequests::on_result(CoordinatedOp& op, Result result, const Outcome* outcome, Now now) {
  const bool is_key_in_doubt = result == Result::kDone && outcome->code == OutcomeCode::kKeyInDoubt;
  if (is_key_in_doubt && (op.kind != OpKind::kModify || op.may_run_leaderless) &&
      fall_back(core_, op)) {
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

LeaderRequests::Next LeaderRequests::order_write(CoordinatedOp& op, bool is_overtaken,
                                                 bool is_strict, Now now) {
  using Phase = WriteOrder::Phase;
  const WriteOrder& order = op.write.order;
  if (order.phase == Phase::kCollecting && order.is_accepted() && is_strict && !is_overtaken) {
    return Next::kComplete;
  }
  if (op.is_versioned && op.kind != OpKind::kModify && is_strict && !op.is_leaderless &&
      asks_for_majority(core_, op)) {
    // The latency of DPUT and DDEL must not depend on one node (Dynamo paper, section 2.2).
    op.write.outcome.needs_confirmation = true;
    return Next::kComplete;
  }
  // A later atomic command must see a Redis command that a majority has stored, even if its quorum
  // is sloppy. That majority can elect a leader, so the write waits for one until its deadline.
  // The exception is a partition whose elections need more replicas, after a forced removal.
  const uint16_t partition = op.key.partition();
  const bool can_elect = atomic::majority_size(core_, partition) <=
                         core_.topology.replica_count_of(partition) / 2U + 1;
  const bool must_order = is_strict && (!op.is_sloppy() || (!op.is_versioned && can_elect));
  switch (order.phase) {
    case Phase::kOrdered:
      return Next::kComplete;
    case Phase::kRepeating:
      return Next::kWait;
    case Phase::kUnknown:
      return Next::kFail;
    case Phase::kLeaderless:
      return give_up(op, must_order);
    case Phase::kKeyInDoubt:
      return give_up(op, /*must_order=*/false);
    case Phase::kCollecting:
    case Phase::kConfirming:
    case Phase::kOvertaken:
      break;
  }
  if ((op.is_leaderless && !must_order) || !asks_for_majority(core_, op)) {
    return Next::kUnordered;
  }
  // If a later SET on this node has succeeded, this one counts as having happened just before it.
  if (is_strict && (op.write.is_replaced ||
                    (order.is_accepted() && !is_overtaken && order.phase != Phase::kOvertaken))) {
    return Next::kComplete;
  }
  if (!must_order && (op.fallback_for != 0 || !is_available(op, now))) {
    return give_up(op, /*must_order=*/false);
  }
  if (is_overtaken || order.phase == Phase::kOvertaken) {
    if (op.kind == OpKind::kModify) {
      return Next::kUnordered;  // The leader has the DEL, or its coordinator repeats it first.
    }
    if (has_running_successor(op)) {
      // A repeat would overwrite the later SET, and is unnecessary if that one succeeds.
      parts_.requests.wake_at(op, now.mono_us + kOrderWatchUs);
      return Next::kWait;
    }
    return op.fence != 0 ? Next::kUnordered : ask_leader(op, Phase::kRepeating, must_order, now);
  }
  return is_strict ? await_leader(op, must_order, now) : await_primaries(op, now);
}

LeaderRequests::Next LeaderRequests::give_up(CoordinatedOp& op, bool must_order) {
  return !must_order && fall_back(core_, op) ? Next::kUnordered : Next::kFail;
}

/// Waits for more replicas after hints have completed the quorum, because the leader's guarantees
/// need a majority of real replicas.
LeaderRequests::Next LeaderRequests::await_primaries(CoordinatedOp& op, Now now) {
  const auto may_answer = [&](NodeId node) {
    return op.write.hint_assignment(node) == nullptr && core_.peers.watch(node);
  };
  if (op.write.order.term == 0 || std::ranges::none_of(op.write.waiting, may_answer)) {
    return give_up(op, /*must_order=*/false);
  }
  parts_.requests.wake_at(op, now.mono_us + kOrderWatchUs);
  return Next::kWait;
}

LeaderRequests::Next LeaderRequests::await_leader(CoordinatedOp& op, bool must_order, Now now) {
  WriteOrder& order = op.write.order;
  if (order.phase == WriteOrder::Phase::kConfirming) {
    return Next::kWait;
  }
  const auto may_answer = [this](NodeId node) { return core_.peers.watch(node); };
  if (!order.has_mixed_terms && std::ranges::any_of(op.write.waiting, may_answer)) {
    if (order.ask_at_us == 0 ||
        (now.mono_us >= order.ask_at_us && core_.peers.is_progressing(op.id, now))) {
      order.ask_at_us =
          now.mono_us + kLeaderAckWaitUs + core_.topology.partition_distance_us(op.key.partition());
      parts_.requests.wake_at(op, order.ask_at_us);
    }
    if (now.mono_us < order.ask_at_us) {
      return Next::kWait;
    }
  }
  return ask_leader(op, WriteOrder::Phase::kConfirming, must_order, now);
}

LeaderRequests::Next LeaderRequests::ask_leader(CoordinatedOp& op, WriteOrder::Phase phase,
                                                bool must_order, Now now) {
  WriteState& write = op.write;
  const bool repeats = phase == WriteOrder::Phase::kRepeating;
  Operation set;
  if (repeats) {
    set.value = write.version.value;
    set.expire_at_ms = write.version.expire_at_ms;
    set.stamp_above = write.highest.stamp;
  }
  const auto then = [this, phase](CoordinatedOp& waiting, Result result, const Outcome* outcome,
                                  Now later) {
    if (waiting.write.phase != WriteState::Phase::kSent || waiting.write.order.phase != phase) {
      return;
    }
    if (result == Result::kRegrouped) {
      restart_timeout(core_, waiting, later);
      parts_.requests.wake_at(waiting, waiting.deadline_us);
    }
    take_order(waiting, result, outcome);
    parts_.writes.evaluate_quorum(waiting, later);
  };
  write.order.phase = phase;
  send_write(op, repeats ? Purpose::kRepeatSet : Purpose::kConfirmWrite, std::move(set), write.dot,
             op.is_sloppy() && !must_order, then, now);
  return Next::kWait;
}

void LeaderRequests::take_order(CoordinatedOp& op, Result result, const Outcome* outcome) {
  using Phase = WriteOrder::Phase;
  WriteOrder& order = op.write.order;
  const bool was_repeated = order.phase == Phase::kRepeating;
  if (result == Result::kRegrouped) {
    order.phase = was_repeated ? Phase::kOvertaken : Phase::kCollecting;  // It asks again.
  } else if (result != Result::kDone) {
    order.phase = result == Result::kReturned ? Phase::kLeaderless : Phase::kUnknown;
  } else if (outcome->code != OutcomeCode::kOk) {
    order.phase = outcome->code == OutcomeCode::kNoQuorumRead ? Phase::kLeaderless
                  : outcome->code == OutcomeCode::kKeyInDoubt ? Phase::kKeyInDoubt
                                                              : Phase::kUnknown;
  } else if (outcome->applied || !op.write.is_register) {
    order.phase = Phase::kOrdered;
    order.dot = outcome->dot;
  } else {
    order.phase = was_repeated ? Phase::kLeaderless : Phase::kOvertaken;
  }
}

}  // namespace kindred::coordinator
