#include "replication/coordinator/request_order.h"

#include "replication/base/assert.h"

namespace kindred::coordinator {

namespace {

/// Returns true if `op` may be sent to `node` while its predecessor is still unanswered.
bool may_follow_in_pipeline(const CoordinatedOp& before, const CoordinatedOp& op, NodeId node,
                            bool may_overlap, Now now) {
  if (node == PipelinePosition::kLeader || before.pipeline.runs_at == PipelinePosition::kLeader) {
    // The leader can keep the order only if the request can name its predecessor.
    return before.pipeline.runs_at == node && before.leader_group == op.leader_group &&
           before.leader_sequence != 0;
  }
  if (!before.pipeline.is_under_way() || before.kind != op.kind) {
    return false;
  }
  if (is_read(op.kind)) {
    return may_overlap;
  }
  return (may_overlap && before.scope == op.scope && before.pipeline.runs_at == node &&
          before.pipeline.dispatched_us == now.mono_us);
}

/// Returns true if `op` must wait until an earlier request of its connection has been answered,
/// because no queue orders the two.
bool must_await(const CoordinatedOp& earlier, const CoordinatedOp& op) {
  const PipelinePosition& first = earlier.pipeline;
  const PipelinePosition& second = op.pipeline;
  const bool are_strict = first.is_strict && second.is_strict;
  if (first.is_ordered != second.is_ordered) {
    return are_strict || first.partition == second.partition || earlier.is_procedure ||
           op.is_procedure;
  }
  // A key changes its queue when the groups change.
  return (are_strict && first.queue != second.queue) ||
         (first.is_ordered && first.grouping != second.grouping);
}

/// Decides whether a request that came back unexecuted may be retried. A retry preserves the
/// pipeline's order only if all later requests that were already sent have come back unexecuted
/// too.
PipelineQueues::Admission admit_retry(const CoordinatedOp& op) {
  if (is_read(op.kind) && !op.pipeline.was_at_leader) {
    return PipelineQueues::Admission::kNow;  // Only other reads can have followed it.
  }
  for (const CoordinatedOp* one = &op; one != nullptr && one->pipeline.dispatched_us != 0;
       one = one->pipeline.behind) {
    if (one->pipeline.is_overtaken) {
      return PipelineQueues::Admission::kNever;
    }
    if (one->pipeline.is_under_way()) {
      return PipelineQueues::Admission::kLater;
    }
  }
  return PipelineQueues::Admission::kNow;
}

}  // namespace

/// A pipeline of like requests, the usual case, is not searched.
void PipelineQueues::count_awaited(CoordinatedOp& op) {
  PipelinePosition& own = op.pipeline;
  const PipelinePosition& last = own.earlier->pipeline;
  own.is_mixed = last.is_mixed || last.is_ordered != own.is_ordered ||
                 last.is_strict != own.is_strict || must_await(*own.earlier, op);
  for (const CoordinatedOp* earlier = own.earlier; own.is_mixed && earlier != nullptr;
       earlier = earlier->pipeline.earlier) {
    own.awaited += must_await(*earlier, op) ? 1 : 0;
  }
}

PipelineQueues::Admission PipelineQueues::admit_among_others(CoordinatedOp& op, NodeId node,
                                                             bool may_overlap, Now now) {
  take_back(op);
  const CoordinatedOp* before = op.pipeline.before;
  const Admission decision =
      before == nullptr || may_follow_in_pipeline(*before, op, node, may_overlap, now)
          ? admit_retry(op)
          : Admission::kLater;
  if (decision == Admission::kNow) {
    wake(op.pipeline.behind);
  }
  return decision;
}

/// A read that did not go to the leader stays marked as running. Retrying it need not delay other
/// reads, unless they are ordered, and then RequestRouter recalls them.
void PipelineQueues::take_back(CoordinatedOp& op) {
  if (op.pipeline.is_under_way() &&
      (!is_read(op.kind) || op.pipeline.runs_at == PipelinePosition::kLeader)) {
    op.pipeline.runs_at = 0;
    wake_first_of(op.pipeline.before);
  }
}

void PipelineQueues::leave_others(CoordinatedOp& op) {
  dequeue(op);
  if (last_of_connection(op.pipeline.connection)->pipeline.is_mixed) {
    for (CoordinatedOp* next = op.pipeline.later; next != nullptr; next = next->pipeline.later) {
      if (must_await(op, *next)) {
        KINDRED_ASSERT(next->pipeline.awaited != 0, "A request has counted those that it awaits.");
        wake(--next->pipeline.awaited == 0 ? next : nullptr);
      }
    }
  }
  CoordinatedOp* const earlier = op.pipeline.earlier;
  CoordinatedOp* const later = op.pipeline.later;
  if (later != nullptr) {
    later->pipeline.earlier = earlier;
  } else {
    earlier->pipeline.next_connection = op.pipeline.next_connection;
    last_of_connection(op.pipeline.connection) = earlier;
  }
  if (earlier != nullptr) {
    earlier->pipeline.later = later;
  }
}

void PipelineQueues::dequeue(CoordinatedOp& op) {
  CoordinatedOp* const before = op.pipeline.before;
  CoordinatedOp* const behind = op.pipeline.behind;
  if (behind != nullptr) {
    behind->pipeline.before = before;
  } else if (before != nullptr) {
    before->pipeline.next_queue = op.pipeline.next_queue;
    last_of(op) = before;
  } else {
    last_of(op) = op.pipeline.next_queue;
  }
  if (before != nullptr) {
    before->pipeline.behind = behind;
    before->pipeline.is_overtaken |= op.pipeline.is_under_way() || op.pipeline.is_overtaken;
    wake_first_of(before);
  } else {
    wake(behind);
  }
}

void PipelineQueues::wake(const CoordinatedOp* op) {
  if (op != nullptr && (op->stage == CoordinatedOp::Stage::kHeld ||
                        (op->stage == CoordinatedOp::Stage::kReading &&
                         op->read.phase == ReadState::Phase::kAwaitingTurn))) {
    woken_.push_back(op->id);
  }
}

/// Wakes the head of the queue, unless `op` or a request before it is still running.
void PipelineQueues::wake_first_of(const CoordinatedOp* op) {
  while (op != nullptr && !op->pipeline.is_under_way() && op->pipeline.before != nullptr) {
    op = op->pipeline.before;
  }
  wake(op);
}

uint64_t PipelineQueues::take_woken() {
  KINDRED_ASSERT(has_woken(), "A request is taken only after it was woken.");
  const uint64_t id = woken_.front();
  woken_.pop_front();
  return id;
}

}  // namespace kindred::coordinator
