#include "replication/coordinator/write/write_ordering.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"

namespace kindred::coordinator {

namespace {

/// How long a write that has its quorum waits for the leader's acknowledgement before it explicitly
/// asks the leader for confirmation.
constexpr uint64_t kLeaderAckWaitUs = 25'000;
constexpr uint64_t kPrimaryWatchUs = 1'000;
constexpr uint64_t kSuccessorWatchUs = 1'000;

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

WriteOrdering::Next WriteOrdering::decide(CoordinatedOp& op, bool is_overtaken, bool is_strict,
                                          Now now) {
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
  if (!must_order && (op.fallback_for != 0 || !leader_.is_available(op, now))) {
    return give_up(op, /*must_order=*/false);
  }
  if (is_overtaken || order.phase == Phase::kOvertaken) {
    if (op.kind == OpKind::kModify) {
      return Next::kUnordered;  // The leader has the DEL, or its coordinator repeats it first.
    }
    if (has_running_successor(op)) {
      // A repeat would overwrite the later SET, and is unnecessary if that one succeeds.
      requests_.wake_at(op, now.mono_us + kSuccessorWatchUs);
      return Next::kWait;
    }
    return op.fence != 0 ? Next::kUnordered : ask_leader(op, Phase::kRepeating, must_order, now);
  }
  return is_strict ? await_leader(op, must_order, now) : await_primaries(op, now);
}

WriteOrdering::Next WriteOrdering::give_up(CoordinatedOp& op, bool must_order) {
  return !must_order && fall_back(core_, op) ? Next::kUnordered : Next::kFail;
}

/// Waits for more replicas after hints have completed the quorum, because the leader's guarantees
/// need a majority of real replicas.
WriteOrdering::Next WriteOrdering::await_primaries(CoordinatedOp& op, Now now) {
  const auto may_answer = [&](NodeId node) {
    return op.write.hint_assignment(node) == nullptr && leadership_.monitor().watch(node);
  };
  if (op.write.order.term == 0 || std::ranges::none_of(op.write.waiting, may_answer)) {
    return give_up(op, /*must_order=*/false);
  }
  requests_.wake_at(op, now.mono_us + kPrimaryWatchUs);
  return Next::kWait;
}

WriteOrdering::Next WriteOrdering::await_leader(CoordinatedOp& op, bool must_order, Now now) {
  WriteOrder& order = op.write.order;
  if (order.phase == WriteOrder::Phase::kConfirming) {
    return Next::kWait;
  }
  const auto may_answer = [this](NodeId node) { return leadership_.monitor().is_reachable(node); };
  if (!order.has_mixed_terms && std::ranges::any_of(op.write.waiting, may_answer)) {
    if (order.ask_at_us == 0 || (now.mono_us >= order.ask_at_us &&
                                 now.mono_us < core_.large_work.extended_deadline_us(op.id))) {
      order.ask_at_us =
          now.mono_us + kLeaderAckWaitUs + core_.topology.partition_distance_us(op.key.partition());
      requests_.wake_at(op, order.ask_at_us);
    }
    if (now.mono_us < order.ask_at_us) {
      return Next::kWait;
    }
  }
  return ask_leader(op, WriteOrder::Phase::kConfirming, must_order, now);
}

WriteOrdering::Next WriteOrdering::ask_leader(CoordinatedOp& op, WriteOrder::Phase phase,
                                              bool must_order, Now now) {
  WriteState& write = op.write;
  const bool repeats = phase == WriteOrder::Phase::kRepeating;
  Operation set;
  set.kind = OpKind::kSet;
  set.key = op.key.ref();
  if (repeats) {
    ++core_.metrics.restamped_writes;
    set.value = write.version.value;
    set.expire_at_ms = write.version.expire_at_ms;
    set.stamp_above = write.highest.stamp;
  }
  atomic::Forwarder::Submission submission = submission_of(core_, op, set);
  submission.may_fall_back = op.is_sloppy() && !must_order;
  submission.message.purpose =
      repeats ? ExecuteRequest::Purpose::kRepeatSet : ExecuteRequest::Purpose::kConfirmWrite;
  submission.message.dot = write.dot;
  submission.then = [this, id = op.id, phase](atomic::Forwarder::Result result,
                                              const ExecuteReply* reply, Now later) {
    const Outcome* outcome = reply != nullptr ? reply->outcome.get() : nullptr;
    CoordinatedOp* waiting = requests_.find(id);
    if (waiting != nullptr && waiting->write.phase == WriteState::Phase::kSent &&
        waiting->write.order.phase == phase) {
      if (result == atomic::Forwarder::Result::kRegrouped) {
        restart_timeout(core_, *waiting, later);
        requests_.wake_at(*waiting, waiting->deadline_us);
      }
      take_result(*waiting, result, outcome);
      resume_(*waiting, later);
    }
  };
  write.order.phase = phase;
  leadership_.forwarder().submit(std::move(submission), now);
  return Next::kWait;
}

void WriteOrdering::take_result(CoordinatedOp& op, atomic::Forwarder::Result result,
                                const Outcome* outcome) {
  using Phase = WriteOrder::Phase;
  WriteOrder& order = op.write.order;
  const bool was_repeated = order.phase == Phase::kRepeating;
  if (result == atomic::Forwarder::Result::kRegrouped) {
    order.phase = was_repeated ? Phase::kOvertaken : Phase::kCollecting;  // It asks again.
  } else if (result != atomic::Forwarder::Result::kDone) {
    order.phase =
        result == atomic::Forwarder::Result::kReturned ? Phase::kLeaderless : Phase::kUnknown;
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
