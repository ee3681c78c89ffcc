#include "replication/coordinator/read/reads.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/coordinator/parts.h"
#include "replication/types/collections/collection.h"
#include "replication/types/execution/due_expiry.h"
#include "replication/types/execution/fingerprint.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/string/chunks.h"

namespace kindred::coordinator {

namespace {

/// A read that is slower than the 99th percentile is hedged: it is sent to one more replica. At
/// most this fraction of reads may be hedged.
constexpr double kHedgedPartMax = 0.05;
constexpr double kHedgeAllowanceMax = 10;
/// A replica counts as unresponsive after this multiple of the 99th percentile read latency.
constexpr uint64_t kUnresponsiveAtP99s = 4;
/// A distant replica is asked for a state up to this size at once. With a digest, a difference
/// would cost a second round trip.
constexpr size_t kEagerStateBytesMax = 2048;

bool is_small_state(const ReadState& read) {
  return read.paged == nullptr &&
         value_bytes(read.merged) + read.merged.siblings.size() * sizeof(Dot) <=
             kEagerStateBytesMax;
}

/// Updates a streaming estimate of the 99th percentile ("frugal streaming"; Ma, Muthukrishnan and
/// Sandler, 2013). Each upward adjustment is 99 times as large as a downward one.
void learn_p99(double* estimate_us, double sample_us) {
  const double nudge = std::max(1.0, *estimate_us * 0.01);
  *estimate_us += sample_us > *estimate_us ? nudge * 0.99 : -nudge * 0.01;
}

/// Computes the reply to a read of a paged collection. May throw pages::PageFault.
Outcome paged_answer(const core::SharedCollection& paged, const Operation& read, uint64_t now_ms,
                     types::Interpreter interpreter) {
  const types::Resolve none;  // A collection has no conflicting strings to resolve.
  types::StagingContext staging;
  staging.time = now_ms;
  staging.resolve = &none;
  staging.interpreter = interpreter;
  return types::StagedKey(paged).run(read, staging);
}

/// Computes paged_answer() in the background. Many threads may read pages at once, but long strings
/// are then assembled one at a time, because even a sparse one takes its full length in memory.
void answer_paged_later(core::ShardCore& core, const KeyRef& key,
                        const core::SharedCollection& paged, const Operation& read, uint64_t now_ms,
                        const std::function<void(bool ok, Outcome&& outcome, Now now)>& then) {
  struct Answer {
    KeyHolder key;
    Outcome outcome = {};
    uint64_t string_bytes = 0;
    pages::PageStatus status = pages::PageStatus::kOk;
  };
  const auto answer = std::make_shared<Answer>(Answer{KeyHolder(key)});
  const auto work = [=, interpreter = core.config.interpreter] {
    answer->outcome = paged_answer(paged, read, now_ms, interpreter);
  };
  const auto done = [=](bool ok, Now now) { then(ok, std::move(answer->outcome), now); };
  if (paged->type() != kTypeChunk ||
      read.has_flag(op_flag::kWantAnswer | op_flag::kWithoutValues) ||
      !core.large.has_background_threads()) {
    return core.page_work.run_later(key, paged, work, done);
  }
  const auto work_if_short = [=] {
    const auto string = types::ChunkedString::open(*paged);
    answer->string_bytes = string ? string->size() : 0;
    if (answer->string_bytes < kBackgroundBytesMin) {
      work();
    }
  };
  const auto assembled = [=, &core](Now now) {
    // PageWork deals with a page that cannot be read.
    answer->status == pages::PageStatus::kOk
        ? done(/*ok=*/true, now)
        : core.page_work.run_later(answer->key.ref(), paged, work, done);
  };
  core.page_work.run_later(key, paged, work_if_short, [=, &core](bool ok, Now now) {
    if (!ok || answer->string_bytes < kBackgroundBytesMin) {
      return done(ok, now);
    }
    core.large.run_in_background(
        {.key_hash = answer->key.hash(),
         .bytes = answer->string_bytes,
         .compute = [=](const auto&) { answer->status = pages::run_blocking(work); },
         .then = assembled});
  });
}

/// Returns true for a split string that has a change without the earlier ones, as when its replica
/// has skipped log entries. The missing parts would read as zeros.
bool may_have_holes(const core::LocalKeyState& held) {
  return !held.state.context.dots().empty() &&
         (held.large != nullptr
              ? held.large->type() == kTypeChunk
              : std::ranges::count(held.state.siblings, kTypeChunk, &Sibling::type) != 0);
}

bool may_have_expired_since(const CoordinatedOp& op, uint64_t since_ms, Now now) {
  const auto has_expired = [&](const Sibling& sibling) {
    return sibling.expire_at_ms > since_ms && sibling.expire_at_ms <= now.cluster_ms;
  };
  const core::SharedCollection& paged = op.read.paged;
  return paged != nullptr ? (paged->has_field_ttls() && now.cluster_ms > since_ms) ||
                                std::ranges::any_of(paged->expiry_markers(), has_expired)
                          : std::ranges::any_of(op.read.merged.siblings, has_expired);
}

core::Outstanding may_still_answer(const CoordinatedOp& op) {
  core::Outstanding outstanding;
  for (const auto& one : op.read.asked) {
    if (one.status == ReadState::Responder::Status::kWaiting ||
        one.status == ReadState::Responder::Status::kRefused) {
      ++(one.is_fallback ? outstanding.fallbacks : outstanding.primaries);
    }
  }
  return outstanding;
}

/// Returns the number of received and pending responses that can count towards the quorum.
size_t may_count(const CoordinatedOp& op) {
  const core::Outstanding outstanding = may_still_answer(op);
  size_t primaries = outstanding.primaries;
  size_t fallbacks = outstanding.fallbacks;
  size_t empty = 0;
  for (const core::Ack& ack : op.read.acks.all()) {
    ++(ack.is_primary ? primaries : ack.is_empty ? empty : fallbacks);
  }
  return primaries + fallbacks + (primaries > 0 || op.read.rule.accepts_absence ? empty : 0);
}

/// Returns true if `state` has seen writes that `held` has not, and all of them are by `writer`.
bool is_ahead_by(ActorId writer, const State& state, const State& held) {
  const auto entries = state.context.vector();
  const auto dots = state.context.dots();
  return state.context.stamp_of(writer) > held.context.stamp_of(writer) &&
         std::ranges::all_of(entries,
                             [&](const CausalContext::Entry& entry) {
                               return entry.actor == writer ||
                                      held.context.stamp_of(entry.actor) >= entry.stamp;
                             }) &&
         std::ranges::all_of(
             dots, [&](const Dot& dot) { return dot.actor == writer || held.context.covers(dot); });
}

}  // namespace

void Reads::begin(Op& op, Now now) {
  parts_.router.recall_later_reads(op, now);
  op.stage = Op::Stage::kReading;
  op.read.phase = Phase::kLoading;
  op.read.rule = op.kind == OpKind::kReadLocal ? core::QuorumRule{} : op.quorum.read;
  if (op.kind == OpKind::kExplain) {
    op.read.rule.needed = static_cast<uint8_t>(core_.topology.holders(op.key.partition()).size());
  }
  const bool wants_quorum = op.kind != OpKind::kExplain && op.kind != OpKind::kReadLocal;
  if (wants_quorum && !parts_.quorums.readers_are_up(op, now)) {
    return;
  }
  op.read.merged.clear();
  parts_.own.load(op, now, std::bind_front(&Reads::on_loaded, this));
}

void Reads::begin_again(Op& op, Now now) {
  if (parts_.own.is_lost(op) && op.kind != OpKind::kReadLocal) {
    return op.written ? parts_.requests.fail(op, OutcomeCode::kNoQuorumWrite,
                                             op.quorum.write.needed, 0, now)
                      : parts_.router.route_again(op, now);
  }
  op.read.caught_up.clear();
  parts_.requests.renew(op);
  begin(op, now);
}

void Reads::on_loaded(Op& op, LoadStatus status, core::LocalKeyState& held, Now now) {
  if (status != LoadStatus::kLoaded ||
      (parts_.own.is_lost(op) && op.kind != OpKind::kReadLocal && op.kind != OpKind::kExplain)) {
    return parts_.router.leave(op, now);
  }
  if (may_have_holes(held) && op.kind == OpKind::kRead && !op.is_local()) {
    const size_t majority = core_.topology.replica_count_of(op.key.partition()) / 2U + 1;
    op.read.rule.needed = std::max(op.read.rule.needed, static_cast<uint8_t>(majority));
  }
  ReadState& read = op.read;
  if (held.large == nullptr) {
    read.merged = std::move(held.state);
    read.merged.own();
    if (!core_.storage.accepts_writes()) {
      core_.logs->merge_stranded(op.key.ref(), &read.merged);
    }
  } else if (!take_paged(op, held, now)) {
    return;
  }
  read.clean =
      op.fallback_for == 0 ? core_.round_marks.rounds(op.key.partition()).clean : read.merged.round;
  read.phase = Phase::kAsking;
  read.acks.add(parts_.own.ack(op, core_.config.durability, read.merged.never_written()));
  if (op.fallback_for == 0 && read.rule.needed <= 1 && read.rule.primary <= 1 &&
      op.kind != OpKind::kExplain) {
    return complete(op, now);
  }
  read.local_digest = held.large != nullptr ? held.digest() : digest(read.merged);
  if (op.kind == OpKind::kExplain) {
    report(op, core_.self,
           core_.replicas.at(op.key.partition()).state == core::ReplicaState::kBootstrapped,
           read.merged);
  }
  ask_others(op, now);
}

/// Returns true if only the leader can tell whether the key has expired. It records the expiry of a
/// strict key. For other keys it is asked while it may still be extending the TTL.
bool Reads::is_expiry_undecided(const Op& op, Now now) const {
  if (op.kind == OpKind::kRead && !op.is_versioned && op.spec.as_configured() &&
      types::due_expiry(op.read.merged, op.read.paged.get(), op.read.time_ms,
                        (op.flags & op_flag::kWantFingerprint) != 0) != types::DueExpiry::kNone &&
      core_.topology.records_expiry(op.key.ref())) {
    return true;
  }
  const auto is_recent = [&](const Sibling& sibling) {
    const uint64_t at_ms = sibling.expire_at_ms;
    if (at_ms == 0 || at_ms > op.read.time_ms) {
      return false;
    }
    const bool may_have_entry = core_.logs->term_of(op.key.partition()) != 0;
    return now.cluster_ms < at_ms + (may_have_entry ? core_.topology.request_timeout_us() / 1000
                                                    : 2 * core_.config.clock_error_ms);
  };
  return op.read.paged != nullptr ? std::ranges::any_of(op.read.paged->expiry_markers(), is_recent)
                                  : std::ranges::any_of(op.read.merged.siblings, is_recent);
}

void Reads::ask_others(Op& op, Now now) {
  ReadState& read = op.read;
  hedge_allowance_ = std::min(kHedgeAllowanceMax, hedge_allowance_ + kHedgedPartMax);
  read.asked_us = now.mono_us;
  for (const NodeId node : read.caught_up) {
    read.asked.push_back({.node = node, .digest = read.local_digest});
    accept(op, read.asked.back());
  }
  ask_enough(op);
  const double p99_us = core_.replicas.at(op.key.partition()).read_p99_us;
  const uint64_t hedge_at_us = now.mono_us + read.distance_us + static_cast<uint64_t>(p99_us);
  if (hedge_at_us < op.deadline_us) {
    parts_.requests.wake_at(op, hedge_at_us);
  }
  evaluate_quorum(op, now);
}

/// Sends the read to `node`. Returns false if that node has already been asked.
bool Reads::ask_once(Op& op, NodeId node, bool is_fallback) {
  if (std::ranges::count(op.read.asked, node, &Responder::node) != 0) {
    return false;
  }
  const uint64_t distance_us = core_.topology.distance_us(node);
  op.read.distance_us = std::max(op.read.distance_us, distance_us);
  const bool full_state =
      op.kind == OpKind::kExplain || (distance_us != 0 && is_small_state(op.read));
  op.read.asked.push_back({.node = node, .full_state = full_state, .is_fallback = is_fallback});
  ask(op, op.read.asked.back());
  return true;
}

void Reads::ask(Op& op, Responder& asked) {
  asked.status = Responder::Status::kWaiting;
  core_.ports.send(asked.node, Fetch{.id = op.id,
                                     .epoch = op.epoch,
                                     .key = op.key.ref(),
                                     .full_state = asked.full_state,
                                     .from_hints = asked.is_fallback,
                                     .unless_large = asked.full_state && may_catch_up(op, asked),
                                     .is_leaderless = op.is_leaderless,
                                     .is_local = op.is_local()});
}

bool Reads::ask_next(Op& op) {
  const uint16_t partition = op.key.partition();
  const auto& others = core_.topology.group(partition, op.scope).others;
  return ask_replica(op, op.kind == OpKind::kExplain ? core_.topology.write_targets(partition)
                                                     : std::span(others.data(), others.size()));
}

bool Reads::ask_other_site(Op& op) {
  return may_use_other_sites(op) && ask_replica(op, core_.topology.others_up(op.key.partition()));
}

/// Asks the first replica that has not been asked, leaving slow and unresponsive ones until last.
bool Reads::ask_replica(Op& op, std::span<const NodeId> replicas) {
  const auto ask_one = [&](bool is_unresponsive) {
    return std::ranges::any_of(replicas, [&](NodeId node) {
      return (core_.peers.is_unresponsive(node) || core_.peers.has_faster(node, replicas)) ==
                 is_unresponsive &&
             ask_once(op, node, /*is_fallback=*/false);
    });
  };
  return ask_one(false) || ask_one(true);
}

/// Asks the next fallback node for its hints. Returns false if none is left.
bool Reads::ask_fallback(Op& op) {
  const auto nodes = core_.topology.fallbacks(op.key.partition(), op.scope);
  return std::ranges::any_of(nodes, [&](NodeId node) {
    return node != core_.self && core_.topology.is_up(node) &&
           ask_once(op, node, /*is_fallback=*/true);
  });
}

/// Asks more nodes until the quorum can be met, trying first the replicas in its scope, then
/// fallback nodes, and then other sites.
void Reads::ask_enough(Op& op) {
  const core::QuorumRule& rule = op.read.rule;
  const size_t needed = std::max(rule.needed, rule.primary);
  while (may_count(op) < needed &&
         (ask_next(op) || (!rule.is_strict && op.kind != OpKind::kExplain && ask_fallback(op)) ||
          ask_other_site(op))) {
  }
}

void Reads::on_wait(Op& op, Now now) {
  if (op.read.phase != Phase::kAsking) {
    return;
  }
  bool any = false;
  for (Responder& one : op.read.asked) {
    if (one.status == Responder::Status::kRefused) {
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
  const auto p99_us = static_cast<uint64_t>(core_.replicas.at(op.key.partition()).read_p99_us);
  const uint64_t unresponsive_at_us =
      op.read.asked_us + 2 * op.read.distance_us +
      std::max(core::Peers::kUnresponsiveUs, kUnresponsiveAtP99s * p99_us);
  if (now.mono_us < unresponsive_at_us) {
    if (unresponsive_at_us < op.deadline_us) {
      parts_.requests.wake_at(op, unresponsive_at_us);
    }
    if (hedge_allowance_ >= 1 && ask_next(op)) {
      hedge_allowance_ -= 1;
      ++core_.metrics.hedged_reads;
    }
    return;
  }
  for (const Responder& one : op.read.asked) {
    if (one.status == Responder::Status::kWaiting) {
      core_.peers.note_unanswered(one.node, now);
    }
  }
  core_.metrics.hedged_reads += ask_next(op) ? 1 : 0;
  if (const uint64_t at_us = parts_.quorums.other_sites_at_us(op); now.mono_us >= at_us) {
    ask_other_site(op);
  } else if (at_us < op.deadline_us) {
    parts_.requests.wake_at(op, at_us);
  }
}

void Reads::on_due(Op& op, Now now) {
  if (op.read.phase == Phase::kComputing || op.read.phase == Phase::kAwaitingTurn) {
    op.deadline_us = core_.peers.deadline_after(now.mono_us);
    return parts_.requests.wake_at(op, op.deadline_us);
  }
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
  core_.peers.note_answer(from);
  Op* op = parts_.requests.find(reply.id);
  if (op == nullptr || op->stage != Op::Stage::kReading ||
      (op->read.phase != Phase::kAsking && op->read.phase != Phase::kAnswered)) {
    return;
  }
  ReadState& read = op->read;
  const auto asked = std::ranges::find(read.asked, from, &Responder::node);
  if (asked == read.asked.end()) {
    return;
  }
  const bool gives_up =
      asked->status == Responder::Status::kRefused && reply.status == FetchStatus::kFailed;
  if (asked->status != Responder::Status::kWaiting && !gives_up) {
    return;
  }
  if (asked == read.asked.begin() && !asked->is_catching_up && reply.status == FetchStatus::kOk) {
    core_.peers.note_latency(from, now.mono_us - read.asked_us, read.distance_us, now);
  }
  const bool needs_local_replica = op->kind != OpKind::kReadLocal && op->kind != OpKind::kExplain;
  if (parts_.own.is_lost_by(*op, reply.rounds.committed) && needs_local_replica &&
      read.phase == Phase::kAsking) {
    return parts_.requests.fail(*op, OutcomeCode::kNoQuorumRead, read.rule.needed, 0, now);
  }
  if (reply.status == FetchStatus::kOk && (reply.rounds.clean < parts_.own.required_round(*op) ||
                                           (reply.is_undecided && !fall_back(core_, *op)))) {
    // Ignore this reply and ask another replica. It may contain deleted data whose tombstone is
    // gone, or lack a write that the leader has acknowledged.
    asked->status = Responder::Status::kFailed;
    ask_next(*op);
    return evaluate_quorum(*op, now);
  }
  const bool refused_by_epoch =
      reply.status == FetchStatus::kStale || reply.status == FetchStatus::kBehind;
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (reply.status == FetchStatus::kNoHint && asked->is_fallback) {
    asked->is_empty = true;
    accept(*op, *asked);
  } else if (refused_by_epoch && read.phase == Phase::kAsking && op->kind != OpKind::kExplain) {
    asked->status = Responder::Status::kRefused;
    ask_next(*op);
    parts_.requests.wake_at(*op, now.mono_us + core::kEpochRetryUs);
  } else if (reply.status != FetchStatus::kOk) {
    asked->status = Responder::Status::kFailed;
    if (op->kind == OpKind::kExplain && reply.has_record) {
      take_state(*op, *asked, reply);
    }
  } else if (((reply.has_record || reply.digest != read.local_digest) &&
              catch_up(*op, *asked, reply, now)) ||
             (!reply.has_record && asked->full_state)) {
    // Keep waiting for this replica. Either its differences in a large collection are still being
    // fetched, or this reply has only a digest and the full state has since been requested.
    return;
  } else if (reply.has_record && read.paged != nullptr && op->kind != OpKind::kModify) {
    if (!is_written_since(*op, reply)) {
      read.wants_full_states = true;
      return begin_again(*op, now);
    }
    accept(*op, *asked);
  } else if (reply.has_record) {
    take_state(*op, *asked, reply);
  } else if (reply.digest == read.local_digest) {
    asked->digest = read.local_digest;
    accept(*op, *asked);
  } else {
    asked->full_state = true;
    return ask(*op, *asked);
  }
  evaluate_quorum(*op, now);
}

void Reads::take_state(Op& op, Responder& asked, const FetchReply& reply) {
  State state;
  if (!core_.store.decode_received(op.key.ref(), reply.record, &state)) {
    asked.status = Responder::Status::kFailed;
    return;
  }
  core_.topology.drop_flushed(op.key.ref(), state);
  if (op.kind == OpKind::kExplain) {
    report(op, asked.node, reply.status == FetchStatus::kOk, state);
  }
  asked.status =
      reply.status == FetchStatus::kOk ? Responder::Status::kDone : Responder::Status::kFailed;
  if (op.kind == OpKind::kRead && op.fallback_for == 0 &&
      asked.status == Responder::Status::kDone &&
      is_ahead_by(parts_.own.actor(op), state, op.read.merged)) {
    // The peer differs only by writes that this node made after the read began. Ignore them, so
    // that a pipelined read does not see the writes that follow it.
    asked.digest = op.read.local_digest;
    return accept(op, asked);
  }
  asked.digest = digest(state);
  if (asked.digest != op.read.local_digest) {
    op.read.differs = true;
    op.read.merged = merge(op.read.merged, state);
    op.read.merged.own();
    op.read.clean = std::min(op.read.clean, reply.rounds.clean);
  }
  if (asked.status == Responder::Status::kDone) {
    accept(op, asked);
  }
}

/// Counts a node's response towards the quorum.
void Reads::accept(Op& op, Responder& asked) const {
  asked.status = Responder::Status::kDone;
  core::Ack ack = core_.topology.ack_of(asked.node, op.key.partition(), core_.config.durability);
  ack.is_primary = !asked.is_fallback && core_.topology.is_in_scope(asked.node, op.scope);
  ack.is_empty = asked.is_empty;
  op.read.acks.add(ack);
}

void Reads::evaluate_quorum(Op& op, Now now) {
  const core::Outstanding outstanding = may_still_answer(op);
  const bool waits = outstanding.primaries + outstanding.fallbacks > 0;
  if (op.read.phase == Phase::kAnswered) {
    return waits ? void() : end(op, now);
  }
  if (op.kind == OpKind::kExplain) {
    return waits || ask_next(op) ? void() : finish_explain(op, now);
  }
  const core::QuorumRule& rule = op.read.rule;
  switch (core::evaluate_quorum(op.read.acks, rule, outstanding)) {
    case core::Verdict::kMet:
      return complete(op, now);
    case core::Verdict::kPending:
      return;
    case core::Verdict::kImpossible:
      ask_enough(op);
      if (core::evaluate_quorum(op.read.acks, rule, may_still_answer(op)) ==
          core::Verdict::kImpossible) {
        parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, rule.needed, op.read.acks.size(), now);
      }
  }
}

void Reads::complete(Op& op, Now now) {
  KINDRED_ASSERT(core::is_met(op.read.acks, op.read.rule), "A read succeeds only with its quorum.");
  if (op.read.phase != Phase::kAwaitingTurn) {
    // The estimate excludes the distance, because near and distant reads share it.
    learn_p99(&core_.replicas.at(op.key.partition()).read_p99_us,
              static_cast<double>(now.mono_us -
                                  std::min(now.mono_us, op.started_us + op.read.distance_us)));
  }
  if (op.kind == OpKind::kRead && op.pipeline.is_ordered && op.pipeline.before != nullptr) {
    if (std::exchange(op.read.phase, Phase::kAwaitingTurn) != Phase::kAwaitingTurn) {
      op.read.time_ms = std::max(op.read.time_ms, now.cluster_ms);
      // on_reply() drops replies in this phase. Give up on the outstanding ones, or the answered
      // read would stay in memory until its deadline, waiting for them.
      for (Responder& one : op.read.asked) {
        one.status =
            one.status == Responder::Status::kDone ? one.status : Responder::Status::kFailed;
      }
    }
    return;
  }
  if (op.read.phase == Phase::kAwaitingTurn && may_have_expired_since(op, op.read.time_ms, now)) {
    return begin_again(op, now);  // The TTL may have been renewed while the read waited.
  }
  op.read.phase = Phase::kAsking;
  if (op.read.differs) {
    parts_.router.recall_later_reads(op, now);
  }
  op.read.time_ms = std::max(op.read.time_ms, now.cluster_ms);
  if (op.fallback_for != 0 && !op.read.merged.never_written() &&
      types::Collection::is_change(op.read.merged)) {
    // The hints hold only deltas, from which the full collection cannot be reconstructed.
    return parts_.requests.fail(op, OutcomeCode::kNoQuorumRead, op.read.rule.needed, 0, now);
  }
  if (op.write.covers_read && op.read.paged != nullptr) {
    op.read.merged = op.read.paged->head();
  } else if (op.write.checks_key && op.read.paged != nullptr) {
    op.read.merged = op.read.paged->summary();
  }
  if (op.reads_first()) {
    return op.kind == OpKind::kModify ? parts_.leaderless.write_over_read(op, now)
                                      : parts_.writes.begin_over_read(op, now);
  }
  if (parts_.router.is_swapped(op)) {
    return parts_.router.route_again(op, now);
  }
  // Behind a barrier, other nodes may already show the flush or swap. The leader waits for it.
  const bool awaits_barrier = core_.topology.cluster().barrier != 0 && op.kind == OpKind::kRead &&
                              !op.is_versioned && op.spec.as_configured();
  if ((awaits_barrier || is_expiry_undecided(op, now)) && parts_.router.await_leader(op, now)) {
    return;
  }
  const bool is_local_watch = op.is_local() && (op.flags & op_flag::kWantFingerprint) != 0;
  return is_local_watch && op.fallback_for == 0 ? answer_watch(op, now) : answer(op, now);
}

/// Answers a local WATCH once all later reads in this site will see the watched version. Otherwise
/// the client could compute its transaction from an older value, and EXEC would not notice.
void Reads::answer_watch(Op& op, Now now) {
  op.read.phase = Phase::kComputing;
  const State& seen = op.read.paged != nullptr ? op.read.paged->head() : op.read.merged;
  const auto then = [this](Op& waited, const std::shared_ptr<const SiteView>& result, Now later) {
    result != nullptr ? answer(waited, later)
                      : parts_.requests.fail(waited, OutcomeCode::kNoQuorumRead,
                                             waited.read.rule.needed, 0, later);
  };
  parts_.leadership.version_queries().spread(op.key.partition(), {core_.self},
                                             {KeyVersion{op.key, seen.context}},
                                             parts_.requests.resume(op, then), now);
}

void Reads::answer(Op& op, Now now) {
  const RequestScope scope(op.tag);
  if (op.read.paged != nullptr) {
    return answer_from_paged(op, now);
  }
  parts_.leadership.splitter().note_read(op.key.ref(), op.flags, op.read.merged);
  parts_.requests.pipelines().leave(op);
  ReadState& read = op.read;
  const bool waits =
      std::ranges::count(read.asked, Responder::Status::kWaiting, &Responder::status) != 0;
  Outcome outcome;
  outcome.strict = core::is_strictly_met(read.acks, read.rule) && !op.is_leaderless;
  outcome.read_ms = read.time_ms;
  const bool may_repair = read.differs || waits;
  if (may_repair) {
    outcome.state = read.merged;
  } else if (op.flags != 0 || op.origin.forwarded()) {
    outcome.state = std::move(read.merged);
  } else {
    // A plain GET needs only the key's versions, not its causal context.
    outcome.state.siblings = std::move(read.merged.siblings);
    outcome.state.floor = read.merged.floor;
  }
  if ((op.flags & op_flag::kWantUsage) != 0) [[unlikely]] {
    core_.store.add_usage(op.key.ref(), now.cluster_ms, &outcome);
  }
  if ((op.flags & op_flag::kWantFingerprint) != 0) [[unlikely]] {
    types::note_reaped(core_.round_marks.rounds(op.key.partition()).committed, &outcome);
  }
  if ((op.flags & op_flag::kWantHistory) != 0) {
    outcome.detail = ReapedHistory{core_.round_marks.stamp_floor(op.key.partition())};
  }
  if (!try_build_reply(op, &outcome)) {
    answer_in_background(op, std::move(outcome));
    return waits ? void() : end(op, now);
  }
  if (!may_repair) {
    return parts_.requests.end(op, std::move(outcome), now);
  }
  core_.budget.note_request(now.mono_us - op.started_us);
  read.phase = Phase::kAnswered;
  const uint64_t id = op.id;
  parts_.requests.answer(Requests::claim_reply(op), std::move(outcome));
  if (Op* left = parts_.requests.find(id); left != nullptr && !waits) {
    end(*left, now);
  }
}

types::ReadQuery Reads::query_of(const Op& op) const {
  return {op.kind,
          op.flags,
          op.key.ref(),
          op.operation.value.bytes(),
          core_.topology.keyspace_of(op.key.ref().key),
          op.read.time_ms,
          core_.config.interpreter};
}

/// Returns false if building the reply would take too long for the event loop.
bool Reads::try_build_reply(const Op& op, Outcome* outcome) {
  if (types::needs_no_reply_processing(op.flags, outcome->state)) {
    return true;
  }
  const types::ReadQuery query = query_of(op);
  const auto build = [&] { count(types::build_read_reply(query, core_.ports, outcome)); };
  if (!core_.large.has_background_threads()) {
    build();
    return true;
  }
  return query.bytes.size() < kLargeValueBytes && !types::is_slow_to_reply(query, outcome->state) &&
         core_.page_work.try_now(build);
}

void Reads::count(types::ReadConflict conflict) {
  core_.metrics.conflicts_seen += conflict != types::ReadConflict::kNone ? 1 : 0;
  core_.metrics.conflicts_hidden += conflict == types::ReadConflict::kHidden ? 1 : 0;
}

/// Sends any read repair and frees the request, once no more responses are expected.
void Reads::end(Op& op, Now now) {
  if (op.read.differs) {
    ++core_.metrics.stale_reads;
    repair(op, now);
  }
  parts_.requests.free(op);
}

void Reads::repair(const Op& op, Now now) {
  const ReadState& read = op.read;
  if (!read.differs || read.clean < parts_.own.required_round(op)) {
    // Either the replicas agree, or tombstones were removed during the read and a repair could
    // bring deleted data back.
    return;
  }
  const Digest merged = digest(read.merged);
  std::vector<NodeId> stale;
  for (const Responder& one : read.asked) {
    if (one.status == Responder::Status::kDone && !one.is_fallback && one.digest != merged) {
      stale.push_back(one.node);
    }
  }
  if (op.fallback_for == 0 && read.local_digest != merged) {
    stale.push_back(core_.self);
  }
  if (!stale.empty()) {
    const Round committed =
        op.fallback_for == 0 ? core_.round_marks.rounds(op.key.partition()).committed : 0;
    parts_.key_sync.push(op.key.ref(), read.merged, {committed, read.clean}, stale, now);
  }
}

// Reads of paged collections (docs/design/types.md).

/// Keeps a snapshot of the collection, of which only the digest is compared with the other
/// replicas. No page is read until they agree. Returns false if the read continues in another way.
bool Reads::take_paged(Op& op, const core::LocalKeyState& held, Now now) {
  if (op.kind == OpKind::kExplain) {
    explain_paged(op, held.large, now);
    return false;
  }
  if (op.read.caught_up.empty() && is_read_at_leader(core_, op, held, now) &&
      parts_.router.divert_to_leader(op, now)) {
    return false;
  }
  if (op.read.wants_full_states || core_.store.is_stranded(op.key.ref()) ||
      (op.write.covers_read &&
       !held.large->is_covered_by(context_of_read(held.large->head()).covered))) {
    parts_.own.load_full(op, now, std::bind_front(&Reads::on_loaded, this));
    return false;
  }
  op.read.paged = held.large;
  return true;
}

/// DEXPLAIN lists every version. A snapshot suffices, because the result is never stored.
void Reads::explain_paged(Op& op, const core::SharedCollection& paged, Now now) {
  const auto full = std::make_shared<core::LocalKeyState>();
  const auto then = parts_.requests.resume(op, [this, full](Op& waited, bool ok, Now later) {
    on_loaded(waited, ok ? LoadStatus::kLoaded : LoadStatus::kFailed, *full, later);
  });
  core_.page_work.run(
      op.key.ref(), paged, [full, paged] { full->state = paged->full_state(); }, then, now);
}

void Reads::answer_from_paged(Op& op, Now now) {
  const core::SharedCollection paged = op.read.paged;
  Operation read;
  read.flags = op.flags;
  if (read.has_flag(op_flag::kWantState | op_flag::kWantAnswer)) {
    read.value = op.operation.value;
  }
  if (Outcome outcome; read.value.size() < kLargeValueBytes && core_.page_work.try_now([&] {
        outcome = paged_answer(paged, read, op.read.time_ms, core_.config.interpreter);
      })) {
    return finish_paged(op, std::move(outcome), now);
  }
  op.read.phase = Phase::kComputing;
  const auto then =
      parts_.requests.resume(op, [this](Op& waited, bool ok, Outcome&& outcome, Now later) {
        ok ? finish_paged(waited, std::move(outcome), later) : parts_.router.leave(waited, later);
      });
  answer_paged_later(core_, op.key.ref(), paged, read, op.read.time_ms, then);
}

void Reads::finish_paged(Op& op, Outcome&& outcome, Now now) {
  if ((op.flags & op_flag::kWantUsage) != 0) [[unlikely]] {
    core_.store.add_usage(op.key.ref(), now.cluster_ms, &outcome);
  }
  outcome.strict = core::is_strictly_met(op.read.acks, op.read.rule);
  outcome.read_ms = op.read.time_ms;
  parts_.requests.end(op, std::move(outcome), now);
}

/// Returns true if the snapshot taken at the start of the read is still valid although the peer's
/// state differs. There are two such cases: the peer is ahead only by writes that this node made
/// after the read began, or it is a fallback node whose changes this node already has.
bool Reads::is_written_since(const Op& op, const FetchReply& reply) {
  State state;
  if (!core_.ports.decode(op.key.ref(), reply.record, &state)) {
    return false;
  }
  const State& head = op.read.paged->head();
  return is_ahead_by(parts_.own.actor(op), state, head) ||
         (parts_.own.hints_deltas(*op.read.paged) && types::Collection::is_change(state) &&
          std::ranges::all_of(state.context.dots(), [&](const Dot& dot) {
            return dot.actor == parts_.own.actor(op) || head.context.covers(dot);
          }));
}

/// Returns true if the read may fetch a peer's differences and store them locally. Otherwise it
/// merges full states in memory, which needs no disk space.
bool Reads::may_catch_up(const Op& op, const Responder& asked) const {
  return op.kind != OpKind::kExplain && op.fallback_for == 0 && !asked.is_fallback &&
         !op.read.wants_full_states && core_.storage.accepts_writes();
}

/// Starts exchanging differences with a replica whose state differs. Returns false if the key is
/// not known to be a large collection on either node.
bool Reads::catch_up(Op& op, Responder& asked, const FetchReply& reply, Now now) {
  if (reply.record != kRecordOmitted && !(op.read.paged != nullptr && may_catch_up(op, asked))) {
    return false;
  }
  if (std::exchange(asked.is_catching_up, true)) {
    return true;
  }
  ++core_.metrics.stale_reads;
  const auto then = parts_.requests.resume(
      op, [this, node = asked.node](Op& waited, const replica::CaughtUp& result, Now later) {
        on_caught_up(waited, node, result, later);
      });
  // The replicas of a busy key differ by the writes that are on their way, which need no repair.
  constexpr uint64_t kBusyKeyMs = 1000;
  if (op.is_local() && op.read.paged != nullptr &&
      stamp_unix_ms(op.read.paged->head().highest_stamp()) + kBusyKeyMs > now.cluster_ms) {
    parts_.key_sync.pull_unless_seen(op.key.ref(), asked.node, now, then);
  } else {
    parts_.key_sync.exchange(op.key.ref(), asked.node, replica::KeySync::Await::kLocalReplica, now,
                             then);
  }
  return true;
}

/// Continues a read after fetching a peer's differences. The earlier result is still valid if the
/// peer had nothing new apart from this node's later writes. Otherwise the local replica is read
/// again.
void Reads::on_caught_up(Op& op, NodeId node, const replica::CaughtUp& result, Now now) {
  if (op.stage != Op::Stage::kReading || op.read.phase == Phase::kComputing ||
      op.read.phase == Phase::kAwaitingTurn) {
    return;
  }
  ReadState& read = op.read;
  const auto asked = std::ranges::find(read.asked, node, &Responder::node);
  if (asked == read.asked.end() || asked->status != Responder::Status::kWaiting) {
    return;
  }
  if (read.phase == Phase::kAsking &&
      (parts_.own.is_lost(op) || (!result.ok && !core_.storage.accepts_writes()))) {
    return begin_again(op, now);
  }
  if (read.phase == Phase::kAsking && !result.ok &&
      (result.has_new_data || core_.store.damage().contains(op.key.hash()))) {
    // The local replica is stale, and cannot store the missing data or compare its own.
    return parts_.router.leave(op, now);
  }
  if (read.phase != Phase::kAsking || !result.ok || !result.counts) {
    asked->status = Responder::Status::kFailed;
    return evaluate_quorum(op, now);
  }
  const State& seen = read.paged != nullptr ? read.paged->head() : read.merged;
  if (!result.has_new_data && (includes_context(seen.context, result.head.context) ||
                               is_ahead_by(parts_.own.actor(op), result.head, seen))) {
    asked->digest = read.local_digest;
    accept(op, *asked);
    return evaluate_quorum(op, now);
  }
  if (std::ranges::find(read.caught_up, node) == read.caught_up.end()) {
    read.caught_up.push_back(node);
  }
  parts_.requests.renew(op);
  begin(op, now);
}

/// Builds the reply in the background and sends it when it is ready. The task owns its inputs,
/// because the request may be freed first.
void Reads::answer_in_background(Op& op, Outcome&& outcome) {
  struct ReplyTask {
    KeyHolder key;
    Value asked;
    std::optional<Keyspace> keyspace;
    types::ReadQuery query;
    Outcome outcome;
    types::ReadConflict conflict = types::ReadConflict::kNone;
  };
  const auto task = std::make_shared<ReplyTask>();
  types::ReadQuery& query = task->query = query_of(op);
  task->key.assign(query.key);
  query.key = task->key.ref();
  task->asked = Value::kept(query.bytes);
  query.bytes = task->asked.bytes();
  if (query.keyspace != nullptr) {
    query.keyspace = &task->keyspace.emplace(*query.keyspace);
  }
  task->outcome = std::move(outcome);
  core_.large.run_in_background({.key_hash = op.key.hash(),
                                 .bytes = value_bytes(task->outcome.state),
                                 .compute =
                                     [task, &resolvers = core_.ports](const auto& /*make_record*/) {
                                       task->conflict = types::build_read_reply(
                                           task->query, resolvers, &task->outcome);
                                     },
                                 .then =
                                     [this, task, origin = Requests::claim_reply(op)](Now) {
                                       count(task->conflict);
                                       parts_.requests.answer(origin, std::move(task->outcome));
                                     }});
  op.read.phase = Phase::kAnswered;
}

// Implements DEXPLAIN, which reports the state of a key on each replica.

void Reads::report(Op& op, NodeId node, bool is_bootstrapped, const State& state) {
  op.read.reports.push_back({.node = node,
                             .up = true,
                             .answered = true,
                             .is_bootstrapped = is_bootstrapped,
                             .state = state});
  op.read.reports.back().state.own();
}

void Reads::finish_explain(Op& op, Now now) {
  Outcome outcome;
  std::vector<ReplicaReport>& reports = op.read.reports;
  for (const NodeId node : core_.topology.holders(op.key.partition())) {
    const auto found = std::ranges::find(reports, node, &ReplicaReport::node);
    if (found != reports.end()) {
      outcome.replicas.push_back(std::move(*found));
    } else {
      outcome.replicas.push_back({.node = node, .up = core_.topology.is_up(node), .state = {}});
    }
  }
  outcome.state = std::move(op.read.merged);
  parts_.requests.end(op, std::move(outcome), now);
}

}  // namespace kindred::coordinator
