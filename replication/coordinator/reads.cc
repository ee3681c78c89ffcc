#include "replication/coordinator/reads.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/elements.h"
#include "replication/types/mutation.h"
#include "replication/types/read_answer.h"

namespace kindred {

namespace {

/// A read that is slower than the 99th percentile is hedged: it is sent to one more replica. At
/// most this fraction of reads may be hedged.
constexpr double kHedgedPartMax = 0.05;
constexpr double kHedgeAllowanceMax = 10;
/// A replica counts as unresponsive after this multiple of the 99th percentile read latency.
constexpr uint64_t kSilentAtP99s = 4;

/// Updates a streaming estimate of the 99th percentile ("frugal streaming"; Ma, Muthukrishnan and
/// Sandler, 2013). Each upward adjustment is 99 times as large as a downward one.
void learn_p99(double* estimate_us, double sample_us) {
  const double nudge = std::max(1.0, *estimate_us * 0.01);
  *estimate_us += sample_us > *estimate_us ? nudge * 0.99 : -nudge * 0.01;
}

bool waits_for(const ReadState& read, ReadState::Asked::Status status) {
  return std::ranges::any_of(read.asked,
                             [status](const auto& one) { return one.status == status; });
}

}  // namespace

QuorumRule Reads::rule_of(const Op& op) const {
  QuorumRule rule = op.quorum.read;
  if (op.kind == OpKind::kReadLocal) {
    rule = QuorumRule{};
  } else if (op.kind == OpKind::kExplain) {
    rule.needed = static_cast<uint8_t>(core_.holders(op.key.partition()).size());
  }
  return rule;
}

void Reads::begin(Op& op, Now now) {
  op.stage = Op::Stage::kReading;
  op.read.phase = Phase::kLoading;
  op.read.rule = rule_of(op);
  const bool wants_quorum = op.kind != OpKind::kExplain && op.kind != OpKind::kReadLocal;
  if (wants_quorum && !parts_.quorums.readers_are_up(op, now)) {
    return;
  }
  op.read.merged.clear();
  if (!core_.large_keys.empty() && begin_on_large(op, now)) [[unlikely]] {
    return;
  }
  parts_.own.load(op, &op.read.merged, now,
                  [this](Op& loaded, LoadStatus status, const State& state, Now later) {
                    return status == LoadStatus::kLoaded
                               ? take_own(loaded, state, later)
                               : parts_.request_router.leave(loaded, later);
                  });
}

void Reads::begin_again(Op& op, Now now) {
  if (parts_.own.is_lost(op) && op.kind != OpKind::kReadLocal) {
    return op.written ? parts_.requests.fail(op, OutcomeCode::kNoQuorumWrite,
                                             op.quorum.write.needed, 0, now)
                      : parts_.request_router.route_again(op, now);
  }
  op.read.caught_up.clear();
  parts_.requests.renew(op);
  begin(op, now);
}

void Reads::take_own(Op& op, const State& state, Now now) {
  if (parts_.own.is_lost(op) && op.kind != OpKind::kReadLocal && op.kind != OpKind::kExplain) {
    return parts_.request_router.leave(op, now);
  }
  ReadState& read = op.read;
  if (state.siblings.size() >= core_.config.large_elements_min || !core_.large_keys.empty())
      [[unlikely]] {
    if (take_own_large(op, state, now)) {
      return;
    }
  } else if (&state != &read.merged) {
    read.merged = state;
  }
  read.merged.own();
  if (!core_.takes_writes()) [[unlikely]] {
    core_.logs->merge_stranded(op.key.ref(), &read.merged);
  }
  read.clean = op.home == 0 ? core_.rounds(op.key.partition()).clean : read.merged.round;
  read.phase = Phase::kAsking;
  read.acks.add(parts_.own.ack(op, core_.config.durability, read.merged.never_written()));
  if (op.home == 0 && read.rule.needed <= 1 && read.rule.primary <= 1 &&
      op.kind != OpKind::kExplain) {
    return complete(op, now);
  }
  read.local_digest = digest(read.merged);
  if (op.kind == OpKind::kExplain) {
    report(op, core_.self, core_.copies.at(op.key.partition()).state == ReplicaState::kBootstrapped,
           read.merged);
  }
  ask_others(op, now);
}

/// Returns true if the key expired very recently. A leader with a slower clock or an uncommitted
/// entry may still extend its TTL, so reporting it as expired could make it reappear.
bool Reads::has_just_expired(const Op& op, Now now) const {
  const auto is_recent = [&](const Sibling& sibling) {
    return sibling.expire_at_ms != 0 && is_recent_expiry(op, sibling.expire_at_ms, now);
  };
  const Collection* large =
      op.read.answer != nullptr ? core_.large_keys.find(op.key.ref()) : nullptr;
  return large != nullptr ? std::ranges::any_of(large->ends(),
                                                [&](const Sibling* end) { return is_recent(*end); })
                          : std::ranges::any_of(op.read.merged.siblings, is_recent);
}

bool Reads::is_recent_expiry(const Op& op, uint64_t at_ms, Now now) const {
  if (at_ms > std::max(now.cluster_ms, op.read.forwarded_ms) ||
      KINDRED_BUG(expired_read_skips_leader)) {
    return false;
  }
  const bool may_have_entry = parts_.own.log_ack(op, 0).term != 0;
  return now.cluster_ms < at_ms + (may_have_entry ? core_.config.request_timeout_ms
                                                  : 2 * core_.config.clock_error_ms);
}

void Reads::ask_others(Op& op, Now now) {
  ReadState& read = op.read;
  hedge_allowance_ = std::min(kHedgeAllowanceMax, hedge_allowance_ + kHedgedPartMax);
  read.asked_us = now.mono_us;
  const double p99_us = core_.copies.at(op.key.partition()).read_p99_us;
  const uint64_t hedge_at_us = now.mono_us + static_cast<uint64_t>(p99_us);
  if (hedge_at_us < op.deadline_us) {
    parts_.requests.wake_at(op, hedge_at_us);
  }
  if (!read.caught_up.empty()) [[unlikely]] {
    count_caught_up(op);
  }
  if (!ask_first_primaries(op)) [[unlikely]] {
    ask_enough(op);
    evaluate_quorum(op, now);
  }
}

/// Handles the common case, in which this replica and the first live peers form the quorum. Returns
/// false, without sending anything, in all other cases.
bool Reads::ask_first_primaries(Op& op) {
  const size_t needed = std::max(op.read.rule.needed, op.read.rule.primary);
  const auto others = core_.others_up(op.key.partition());
  if (!op.read.asked.empty() || op.home != 0 || op.kind == OpKind::kExplain ||
      !core_.silent.empty() || others.size() + 1 < needed) {
    return false;
  }
  for (size_t i = 0; i + 1 < needed; ++i) {
    ask(op, op.read.asked.emplace_back(Asked{.node = others[i]}));
  }
  return true;
}

/// Sends the read to `node`. Returns false if that node has already been asked.
bool Reads::ask_once(Op& op, NodeId node, bool is_fallback) {
  const bool was_asked = std::any_of(op.read.asked.begin(), op.read.asked.end(),
                                     [node](const Asked& one) { return one.node == node; });
  if (was_asked) {
    return false;
  }
  Asked entry;
  entry.node = node;
  entry.full_state = op.kind == OpKind::kExplain;
  entry.is_fallback = is_fallback;
  op.read.asked.push_back(entry);
  ask(op, op.read.asked.back());
  return true;
}

void Reads::ask(Op& op, Asked& asked) {
  asked.status = Asked::Status::kWaiting;
  Fetch fetch;
  fetch.id = op.id;
  fetch.epoch = op.epoch;
  fetch.key = op.key.ref();
  fetch.full_state = asked.full_state;
  fetch.unless_large = asked.full_state && may_catch_up(op, asked);
  fetch.from_hints = asked.is_fallback;
  fetch.is_leaderless = op.is_leaderless;
  core_.ports.send(asked.node, fetch);
}

bool Reads::ask_next(Op& op) {
  const uint16_t partition = op.key.partition();
  const bool asks_all = op.kind == OpKind::kExplain;
  const auto primaries = asks_all ? core_.written_up(partition) : core_.others_up(partition);
  const auto ask_one = [&](bool is_silent) {
    return std::any_of(primaries.begin(), primaries.end(), [&](NodeId node) {
      return core_.silent.contains(node) == is_silent && ask_once(op, node, /*is_fallback=*/false);
    });
  };
  return ask_one(false) || (!core_.silent.empty() && ask_one(true));
}

/// Asks the next fallback node for its hints. Returns false if none is left.
bool Reads::ask_fallback(Op& op) {
  const auto nodes = core_.fallbacks(op.key.partition());
  return std::any_of(nodes.begin(), nodes.end(), [&](NodeId node) {
    return node != core_.self && core_.is_up(node) && ask_once(op, node, /*is_fallback=*/true);
  });
}

/// Asks more nodes until the quorum can be met, trying replicas before fallback nodes.
void Reads::ask_enough(Op& op) {
  const QuorumRule& rule = op.read.rule;
  const size_t needed = std::max(rule.needed, rule.primary);
  while (may_count(op) < needed &&
         (ask_next(op) || (!rule.is_strict && op.kind != OpKind::kExplain && ask_fallback(op)))) {
  }
}

void Reads::on_wait(Op& op, Now now) {
  if (op.read.phase != Phase::kAsking) {
    return;
  }
  bool any = false;
  for (Asked& one : op.read.asked) {
    if (one.status == Asked::Status::kRefused) {
      any = true;
      ask(op, one);
    }
  }
  if (!any && op.kind != OpKind::kExplain) {
    hedge(op, now);
  }
}

/// Sends a slow read to one more replica, subject to a rate limit. After a long wait, it ignores
/// the rate limit and marks the replicas that have not replied as unresponsive.
void Reads::hedge(Op& op, Now now) {
  const auto p99_us = static_cast<uint64_t>(core_.copies.at(op.key.partition()).read_p99_us);
  const uint64_t extended_deadline_us =
      op.read.asked_us + std::max(UnresponsivePeers::kTimeoutUs, kSilentAtP99s * p99_us);
  if (now.mono_us < extended_deadline_us) {
    if (extended_deadline_us < op.deadline_us) {
      parts_.requests.wake_at(op, extended_deadline_us);
    }
    if (hedge_allowance_ >= 1 && ask_next(op)) {
      hedge_allowance_ -= 1;
      ++core_.metrics.hedged_reads;
    }
    return;
  }
  for (const Asked& one : op.read.asked) {
    if (one.status == Asked::Status::kWaiting) {
      core_.silent.add(one.node, now);
    }
  }
  core_.metrics.hedged_reads += ask_next(op) ? 1 : 0;
}

void Reads::on_due(Op& op, Now now) {
  if (op.read.phase == Phase::kAnswered) {
    return end(op, now);
  }
  if (op.kind == OpKind::kExplain) {
    return finish_explain(op, now);
  }
  parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, op.read.rule.needed, op.read.acks.size(),
                       now);
}

void Reads::on_reply(NodeId from, const FetchReply& reply, Now now) {
  core_.silent.heard(from);
  Op* op = parts_.requests.find(reply.id);
  if (op == nullptr || op->stage != Op::Stage::kReading || op->read.phase == Phase::kLoading) {
    return;
  }
  ReadState& read = op->read;
  const auto asked = std::ranges::find(read.asked, from, &Asked::node);
  if (asked == read.asked.end()) {
    return;
  }
  const bool gives_up =
      asked->status == Asked::Status::kRefused && reply.status == FetchStatus::kFailed;
  if (asked->status != Asked::Status::kWaiting && !gives_up) {
    return;
  }
  const bool needs_copy = op->kind != OpKind::kReadLocal && op->kind != OpKind::kExplain;
  if (parts_.own.is_lost_by(*op, reply.rounds.committed) && needs_copy &&
      read.phase == Phase::kAsking) {
    return parts_.requests.fail(*op, OutcomeCode::kNoQuorumRead, read.rule.needed, 0, now);
  }
  if (reply.status == FetchStatus::kOk && (reply.rounds.clean < parts_.own.admitted(*op) ||
                                           (reply.is_undecided && !fall_back(core_, *op)))) {
    // Ignore this reply and ask another replica. It may contain deleted data whose tombstone is
    // gone, or lack a write that the leader has acknowledged.
    asked->status = Asked::Status::kFailed;
    ask_next(*op);
    return evaluate_quorum(*op, now);
  }
  const bool refused_by_epoch =
      reply.status == FetchStatus::kStale || reply.status == FetchStatus::kBehind;
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (reply.status == FetchStatus::kNoHint && asked->is_fallback) {
    asked->status = Asked::Status::kDone;
    asked->is_empty = true;
    read.acks.add(ack_of(*op, *asked));
  } else if (refused_by_epoch && read.phase == Phase::kAsking && op->kind != OpKind::kExplain) {
    asked->status = Asked::Status::kRefused;
    ask_next(*op);
    parts_.requests.wake_at(*op, now.mono_us + kEpochRetryUs);
  } else if (reply.status != FetchStatus::kOk) {
    asked->status = Asked::Status::kFailed;
    if (op->kind == OpKind::kExplain && reply.has_record) {
      take_state(*op, *asked, reply);
    }
  } else if (((reply.has_record || reply.digest != read.local_digest) &&
              catch_up(*op, *asked, reply, now)) ||
             (!reply.has_record && asked->full_state)) {
    // Keep waiting for this replica. Either its differences in a large collection are still being
    // fetched, or this reply has only a digest and the full state has since been requested.
    return;
  } else if (reply.has_record && read.answer != nullptr) {
    if (!is_written_since(*op, reply)) {
      read.wants_full_states = true;
      return begin_again(*op, now);
    }
    asked->status = Asked::Status::kDone;
    read.acks.add(ack_of(*op, *asked));
  } else if (reply.has_record) {
    take_state(*op, *asked, reply);
  } else if (reply.digest == read.local_digest || KINDRED_BUG(digest_ignores_siblings)) {
    asked->status = Asked::Status::kDone;
    asked->digest = read.local_digest;
    read.acks.add(ack_of(*op, *asked));
  } else if (read.answer != nullptr && is_as_answered(*op) &&
             parts_.own.lone_collection(*op) == nullptr) {
    read.wants_full_states = true;
    return begin_again(*op, now);
  } else {
    asked->full_state = true;
    return ask(*op, *asked);
  }
  evaluate_quorum(*op, now);
}

void Reads::take_state(Op& op, Asked& asked, const FetchReply& reply) {
  State state;
  if (!core_.ports.decode(op.key.ref(), reply.record, &state)) {
    ++core_.metrics.damaged_records_received;
    asked.status = Asked::Status::kFailed;
    return;
  }
  core_.filter(op.key.ref(), state);
  if (op.kind == OpKind::kExplain) {
    report(op, asked.node, reply.status == FetchStatus::kOk, state);
  }
  asked.status = reply.status == FetchStatus::kOk ? Asked::Status::kDone : Asked::Status::kFailed;
  if (op.kind == OpKind::kRead && op.home == 0 && asked.status == Asked::Status::kDone &&
      is_ahead_by(parts_.own.actor(op), state, op.read.merged) &&
      !KINDRED_BUG(reads_show_later_writes)) {
    // The peer differs only by writes that this node made after the read began. Ignore them, so
    // that a pipelined read does not see the writes that follow it.
    asked.digest = op.read.local_digest;
    op.read.acks.add(ack_of(op, asked));
    return;
  }
  asked.digest = digest(state);
  if (asked.digest != op.read.local_digest) {
    op.read.differs = true;
    op.read.merged = merge(op.read.merged, state);
    op.read.merged.own();
    op.read.clean = std::min(op.read.clean, reply.rounds.clean);
  }
  if (asked.status == Asked::Status::kDone) {
    op.read.acks.add(ack_of(op, asked));
  }
}

Ack Reads::ack_of(const Op& op, const Asked& asked) const {
  Ack ack = core_.ack_of(asked.node, op.key.partition(), core_.config.durability);
  ack.is_primary = !asked.is_fallback;
  ack.is_empty = asked.is_empty;
  return ack;
}

Outstanding Reads::may_still_answer(const Op& op) {
  Outstanding outstanding;
  for (const Asked& one : op.read.asked) {
    if (one.status == Asked::Status::kWaiting || one.status == Asked::Status::kRefused) {
      ++(one.is_fallback ? outstanding.fallbacks : outstanding.primaries);
    }
  }
  return outstanding;
}

/// Returns the number of received and pending responses that can count towards the quorum.
size_t Reads::may_count(const Op& op) {
  const Outstanding outstanding = may_still_answer(op);
  size_t primaries = outstanding.primaries;
  size_t knowing = outstanding.fallbacks;
  size_t empty = 0;
  for (const Ack& ack : op.read.acks.all()) {
    ++(ack.is_primary ? primaries : ack.is_empty ? empty : knowing);
  }
  return primaries + knowing + (primaries > 0 ? empty : 0);
}

void Reads::evaluate_quorum(Op& op, Now now) {
  if (op.read.phase == Phase::kAsking && op.kind != OpKind::kExplain &&
      is_plainly_met(op.read.acks, op.read.rule)) [[likely]] {
    return complete(op, now);
  }
  evaluate_by_count(op, now);
}

void Reads::evaluate_by_count(Op& op, Now now) {
  const Outstanding outstanding = may_still_answer(op);
  const bool waits = outstanding.primaries + outstanding.fallbacks > 0;
  if (op.read.phase == Phase::kAnswered) {
    return waits ? void() : end(op, now);
  }
  if (op.kind == OpKind::kExplain) {
    return waits || ask_next(op) ? void() : finish_explain(op, now);
  }
  const QuorumRule& rule = op.read.rule;
  switch (kindred::evaluate_quorum(op.read.acks, rule, outstanding)) {
    case Verdict::kMet:
      return complete(op, now);
    case Verdict::kPending:
      return;
    case Verdict::kImpossible:
      ask_enough(op);
      if (kindred::evaluate_quorum(op.read.acks, rule, may_still_answer(op)) ==
          Verdict::kImpossible) {
        parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, rule.needed, op.read.acks.size(), now);
      }
  }
}

void Reads::complete(Op& op, Now now) {
  learn_p99(&core_.copies.at(op.key.partition()).read_p99_us,
            static_cast<double>(now.mono_us - op.started_us));
  if (op.home != 0 && !op.read.merged.never_written() && Collection::is_change(op.read.merged))
      [[unlikely]] {
    // The hints hold only deltas, from which the full collection cannot be reconstructed.
    return parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, op.read.rule.needed, 0, now);
  }
  if (op.kind == OpKind::kModify || op.write.covers_read) {
    return parts_.runner.write_over_read(op, now);
  }
  if (has_just_expired(op, now) && parts_.request_router.divert_to_leader(op, now)) [[unlikely]] {
    return;
  }
  parts_.requests.lines().leave(op);
  ReadState& read = op.read;
  if (read.answer != nullptr) [[unlikely]] {
    Outcome answer = std::move(*read.answer);
    answer.strict = is_strictly_met(read.acks, read.rule);
    return parts_.requests.end(op, std::move(answer), now);
  }
  if (!needs_no_reply_processing(op.flags, read.merged) && op.turn == nullptr &&
      is_slow_to_reply(question_of(op, now), read.merged) && core_.large.has_background_threads())
      [[unlikely]] {
    answer_in_background(op, now);
    return waits_for(read, Asked::Status::kWaiting) ? void() : end(op, now);
  }
  Outcome outcome;
  outcome.strict = is_strictly_met(read.acks, read.rule) && !op.is_leaderless;
  const bool waits = waits_for(read, Asked::Status::kWaiting);
  if (!read.differs && !waits) {
    if (op.flags != 0 || op.origin.forwarded()) {
      outcome.state = std::move(read.merged);
    } else {
      // A plain GET needs only the key's versions, not its causal context.
      outcome.state.siblings = std::move(read.merged.siblings);
    }
    tell(op, &outcome, now);
    return parts_.requests.end(op, std::move(outcome), now);
  }
  outcome.state = read.merged;
  tell(op, &outcome, now);
  core_.budget.note_request(now.mono_us - op.started_us);
  read.phase = Phase::kAnswered;
  const uint64_t id = op.id;
  parts_.requests.answer(op.origin, std::move(outcome));
  if (Op* left = parts_.requests.find(id); left != nullptr && !waits) {
    end(*left, now);
  }
}

ReadQuery Reads::question_of(const Op& op, Now now) const {
  return {op.kind,
          op.flags,
          op.key.ref(),
          op.operation.value.bytes(),
          core_.keyspace_of(op.key.ref().key),
          now.cluster_ms};
}

void Reads::tell(const Op& op, Outcome* outcome, Now now) {
  if (!needs_no_reply_processing(op.flags, outcome->state)) {
    count(build_read_reply(question_of(op, now), core_.ports, outcome));
  }
}

void Reads::count(ReadConflict conflict) {
  core_.metrics.conflicts_seen += conflict != ReadConflict::kNone ? 1 : 0;
  core_.metrics.conflicts_hidden += conflict == ReadConflict::kHidden ? 1 : 0;
}

/// Sends any read repair and frees the request, once no more responses are expected.
void Reads::end(Op& op, Now now) {
  if (op.read.differs) {
    ++core_.metrics.stale_reads;
    parts_.repairs.send(plan_repair(op), now);
  }
  parts_.requests.free(op);
}

/// The repair covers every replica, including the local one, whose state differs from the merged
/// state.
ReadRepair Reads::plan_repair(const Op& op) const {
  ReadRepair plan;
  const ReadState& read = op.read;
  if (!read.differs || read.clean < parts_.own.admitted(op)) {
    // Either the replicas agree, or tombstones were removed during the read and a repair could
    // bring deleted data back.
    return plan;
  }
  plan.epoch = core_.epoch(op.key.partition());
  plan.rounds = {op.home == 0 ? core_.rounds(op.key.partition()).committed : 0, read.clean};
  plan.key.assign(op.key.ref());
  plan.digest = digest(read.merged);
  for (const Asked& one : read.asked) {
    if (one.status == Asked::Status::kDone && !one.is_fallback && one.digest != plan.digest) {
      plan.nodes.push_back(one.node);
    }
  }
  if (op.home == 0 && read.local_digest != plan.digest) {
    plan.nodes.push_back(core_.self);
  }
  plan.set_state(core_, read.merged);
  return plan;
}

}  // namespace kindred
