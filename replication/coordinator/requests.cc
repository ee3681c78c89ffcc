#include "replication/coordinator/requests.h"

#include <algorithm>
#include <utility>

#include "replication/ports/pipeline_status.h"

namespace kindred::coordinator {

Requests::Requests(core::ShardCore& core)
    : core_(core),
      table_(core.config.shard_index, core::IdKind::kCoordinated, core.config.id_seed) {}

std::vector<uint64_t> Requests::ids_by_arrival() {
  std::vector<uint64_t> all = ids();
  std::ranges::sort(all, {}, [this](uint64_t id) { return find(id)->arrival; });
  return all;
}

void Requests::renew(CoordinatedOp& op) {
  op.forget_answers();
  table_.renew(op);
  deadlines_.add(op.id, op.deadline_us);
}

void Requests::extend_while_busy(CoordinatedOp& op, Now now) {
  const uint64_t timeout_us = core_.topology.request_timeout_us();
  if (op.spec.timeout_ms != 0 || now.mono_us < op.started_us + timeout_us / 20) {
    return;  // The client has chosen how long to wait, or there is next to nothing to add.
  }
  const auto start_for = [&](const auto& nodes) {
    return core_.peers.timeout_start_us({nodes.data(), nodes.size()}, op.started_us);
  };
  const WriteState& write = op.write;
  const bool awaits_acks = op.stage == CoordinatedOp::Stage::kWriting && !write.waiting.empty();
  const uint64_t start_us = awaits_acks
                                ? std::max(start_for(write.waiting), start_for(write.refused))
                                : core_.peers.timeout_start_us(op.key.partition(), op.started_us);
  if (start_us > op.started_us && start_us + timeout_us > op.deadline_us) {
    op.deadline_us = start_us + timeout_us;
    wake_at(op, op.deadline_us);
  }
}

Origin Requests::claim_reply(CoordinatedOp& op) {
  KINDRED_ASSERT(!op.has_replied, "A request gets only one reply.");
  op.has_replied = true;
  return op.origin;
}

void Requests::answer(const Origin& origin, Outcome&& outcome) {
  outcome.epoch = core_.topology.has_cluster() ? core_.topology.cluster().epoch : 0;
  if (origin.pipeline.writes) {
    origin.pipeline.status->note(outcome.code);
  }
  if (origin.is_internal) [[unlikely]] {
    return internal_client_(origin.client, outcome);
  }
  if (!origin.forwarded()) {
    return core_.ports.reply(origin.client, std::move(outcome));
  }
  core_.ports.send(origin.forwarding_node,
                   ForwardReply{.id = origin.forwarded_id, .outcome = &outcome});
}

void Requests::answer(const Origin& origin, LeaderlessBatch* batch, Outcome&& outcome) {
  if (batch == nullptr || batch->replies.empty()) {
    return answer(origin, std::move(outcome));
  }
  const auto result_of = [&](LeaderlessBatch::Reply& reply) {
    const Dot dot =
        reply.outcome.dot == batch->dot || outcome.dot.is_zero() ? outcome.dot : reply.outcome.dot;
    Outcome result = outcome.code == OutcomeCode::kOk ? std::move(reply.outcome) : Outcome(outcome);
    result.strict = result.strict && outcome.strict;
    result.dot = dot;
    return result;
  };
  answer(origin, result_of(batch->replies.front()));
  for (LeaderlessBatch::Reply& reply : std::span(batch->replies).subspan(1)) {
    if (CoordinatedOp* batched = find(reply.request); batched != nullptr) {
      const Origin destination = claim_reply(*batched);
      free(*batched);
      answer(destination, result_of(reply));
    }
  }
}

void Requests::refuse(const Origin& origin, ForwardStatus status) {
  core_.ports.send(origin.forwarding_node,
                   ForwardReply{.id = origin.forwarded_id, .status = status});
}

void Requests::refuse(CoordinatedOp& op) {
  KINDRED_ASSERT(!op.written, "A refused request has had no effect, so it may run elsewhere.");
  const Origin origin = claim_reply(op);
  const auto status = op.may_succeed_later ? ForwardStatus::kBehind : ForwardStatus::kRefused;
  free(op);
  refuse(origin, status);
}

void Requests::end(CoordinatedOp& op, Outcome&& outcome, Now now) {
  const Origin origin = claim_reply(op);
  outcome.strict = outcome.strict && !op.is_leaderless;
  if (outcome.code == OutcomeCode::kOk &&
      (op.stage != CoordinatedOp::Stage::kAtLeader || op.operation.blocking.ticket == 0)) {
    core_.budget.note_request(now.mono_us - op.started_us);
  }
  outcome.has_sloppy_quorum = outcome.code == OutcomeCode::kNoReplicas && has_sloppy_quorum(op);
  const auto batch = std::move(op.batch);
  free(op);
  answer(origin, batch.get(), std::move(outcome));
}

/// Returns true if a strict request could run with a sloppy quorum. Only the client's session knows
/// whether the commands of a procedure could.
bool Requests::has_sloppy_quorum(const CoordinatedOp& op) {
  const size_t replicas = core_.topology.replicas_up(op.key.partition());
  const size_t nodes = replicas + core_.topology.fallbacks_up(op.key.partition());
  const bool is_mergeable = op.mode != types::LeaderlessMode::kRefused || op.is_procedure;
  return !op.is_sloppy() && is_mergeable && op.spec.as_configured() &&
         (replicas > 0 || op.is_versioned || op.mode == types::LeaderlessMode::kAdds) &&
         replicas < core_.topology.replica_count_of(op.key.partition()) &&
         nodes >= (op.kind == OpKind::kRead ? op.quorum.read : op.quorum.write).needed;
}

Outcome Requests::failure(const CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen) {
  if (op.written && code != OutcomeCode::kNoQuorumWrite) {
    code = OutcomeCode::kNoQuorumWrite;
    needed = op.quorum.write.needed;
    seen = 0;
  }
  Outcome outcome;
  outcome.code = code;
  outcome.needed = static_cast<uint8_t>(needed);
  outcome.seen = static_cast<uint8_t>(seen);
  outcome.dot = op.written ? op.write.dot : Dot{};
  if (code == OutcomeCode::kNoReplicas || code == OutcomeCode::kNoQuorumRead ||
      code == OutcomeCode::kNoQuorumWrite) {
    ++core_.metrics.quorum_failures;
    report_unmet_rule(op, &outcome);
  }
  return outcome;
}

/// Records in the outcome which requirement failed, if it was the number of primaries (PR, PW) or
/// of disk syncs (DW) rather than R or W.
void Requests::report_unmet_rule(const CoordinatedOp& op, Outcome* outcome) const {
  const bool none_asked = outcome->code == OutcomeCode::kNoReplicas;
  const bool is_write =
      outcome->code == OutcomeCode::kNoQuorumWrite || (none_asked && op.kind != OpKind::kRead);
  const bool was_asked = !none_asked && op.stage == CoordinatedOp::Stage::kReading;
  const core::QuorumRule& rule = is_write    ? op.quorum.write
                                 : was_asked ? op.read.rule
                                             : op.quorum.read;
  const uint8_t primaries =
      std::min(outcome->seen, core_.topology.group(op.key.partition(), op.scope).serving.up);
  const core::Shortfall unmet =
      none_asked ? core::shortfall(outcome->seen, primaries, rule)
                 : core::shortfall(is_write ? op.write.acks : op.read.acks, rule);
  if (unmet.part != QuorumPart::kResponses) {
    outcome->unmet = unmet.part;
    outcome->needed = unmet.needed;
    outcome->seen = unmet.seen;
  } else if (!none_asked) {
    // Report only the responses that count towards the quorum.
    outcome->seen = std::min(outcome->seen, unmet.seen);
  }
}

}  // namespace kindred::coordinator
