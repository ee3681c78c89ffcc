#include "replication/coordinator/pipeline_queues.h"

#include "replication/causal/bug_bank.h"

namespace kindred {

namespace {

/// Returns true if `op` may be sent to `node` while its predecessor is still unanswered.
bool may_follow_in_pipeline(const CoordinatedOp& before, const CoordinatedOp& op, NodeId node,
                            bool may_overlap, Now now) {
  if (node == PipelinePosition::kLeader || before.line.runs_at == PipelinePosition::kLeader) {
    return before.line.runs_at == node && before.key.partition() == op.key.partition();
  }
  if (!before.line.is_under_way() || (before.kind != op.kind && !KINDRED_BUG(kinds_overlap))) {
    return false;
  }
  if (is_read(op.kind)) {
    return true;
  }
  return (may_overlap && before.line.runs_at == node && before.line.left_us == now.mono_us) ||
         KINDRED_BUG(follower_goes_its_own_way);
}

/// Decides whether a write that came back unexecuted may be retried. A retry preserves the
/// pipeline's order only if all later writes that were already sent have come back unexecuted too.
PipelineQueues::Turn turn_by_followers(const CoordinatedOp& op) {
  for (const CoordinatedOp* one = &op; one != nullptr && one->line.left_us != 0;
       one = one->line.behind) {
    if (one->line.is_overtaken && !KINDRED_BUG(overtaken_write_runs)) {
      return PipelineQueues::Turn::kNever;
    }
    if (one->line.is_under_way()) {
      return PipelineQueues::Turn::kLater;
    }
  }
  return PipelineQueues::Turn::kNow;
}

}  // namespace

PipelineQueues::Turn PipelineQueues::turn_among_others(CoordinatedOp& op, NodeId node,
                                                       bool may_overlap, Now now) {
  take_back(op);
  const CoordinatedOp* before = op.line.before;
  const Turn turn = before == nullptr || may_follow_in_pipeline(*before, op, node, may_overlap, now)
                        ? (is_read(op.kind) ? Turn::kNow : turn_by_followers(op))
                        : Turn::kLater;
  if (turn == Turn::kNow) {
    wake(op.line.behind);
  }
  return turn;
}

/// A read that did not go to the leader stays marked as running. Reads are not ordered among
/// themselves, so retrying one need not delay the others.
void PipelineQueues::take_back(CoordinatedOp& op) {
  if (op.line.is_under_way() &&
      (!is_read(op.kind) || op.line.runs_at == PipelinePosition::kLeader)) {
    op.line.runs_at = 0;
    wake_first_of(op.line.before);
  }
}

void PipelineQueues::leave_others(CoordinatedOp& op) {
  CoordinatedOp* const before = op.line.before;
  CoordinatedOp* const behind = op.line.behind;
  if (behind != nullptr) {
    behind->line.before = before;
  } else if (before != nullptr) {
    before->line.next_queue = op.line.next_queue;
    last_of(op) = before;
  } else {
    last_of(op) = op.line.next_queue;
  }
  if (before != nullptr) {
    before->line.behind = behind;
    before->line.is_overtaken |= op.line.is_under_way() || op.line.is_overtaken;
    wake_first_of(before);
  } else {
    wake(behind);
  }
  op.line = {};
}

void PipelineQueues::wake(const CoordinatedOp* op) {
  if (op != nullptr && op->stage == CoordinatedOp::Stage::kHeld) {
    woken_.push_back(op->id);
  }
}

/// Wakes the head of the queue, unless `op` or a request before it is still running.
void PipelineQueues::wake_first_of(const CoordinatedOp* op) {
  while (op != nullptr && !op->line.is_under_way() && op->line.before != nullptr) {
    op = op->line.before;
  }
  wake(op);
}

uint64_t PipelineQueues::take_woken() {
  const uint64_t id = woken_.front();
  woken_.pop_front();
  return id;
}

}  // namespace kindred
