// Reads of large collections (docs/design/large-collections.md).

#include <algorithm>
#include <memory>

#include "replication/coordinator/reads.h"
#include "replication/types/collection_subset.h"
#include "replication/types/fingerprint.h"

namespace kindred {

namespace {

std::optional<Outcome> large_answer_of(const CoordinatedOp& op, const Collection& large, Now now) {
  const bool wants_state = (op.flags & op_flag::kWantState) != 0;
  if (wants_state && (op.flags & op_flag::kWantFingerprint) != 0) {
    Outcome outcome;
    outcome.state = large.head();
    outcome.is_answered = true;
    outcome.integer = static_cast<int64_t>(version_fingerprint(large, now.cluster_ms));
    return outcome;
  }
  const bool is_question = wants_state || (op.flags & op_flag::kWantAnswer) != 0;
  return read_collection(large, op.flags,
                         is_question ? op.operation.value.bytes() : std::string_view(),
                         now.cluster_ms);
}

}  // namespace

/// Starts a read of a large in-memory collection by computing the reply without copying the state.
/// Returns false if the key is not such a collection or the read needs the full state.
bool Reads::begin_on_large(Op& op, Now now) {
  // If this node is the only reachable replica, the read that precedes a write need not copy the
  // local collection. It collects only the fallback nodes' hints, which are merged with the
  // collection later.
  if (const Collection* lone =
          op.kind == OpKind::kModify ? parts_.own.lone_collection(op) : nullptr) {
    op.read.merged.clear();
    ask_of_large(op, *lone, now);
    return true;
  }
  const bool may_differ = op.kind != OpKind::kRead || op.home != 0 || op.read.wants_full_states ||
                          core_.is_stranded(op.key.ref());
  const Collection* large = may_differ ? nullptr : core_.large_keys.find(op.key.ref());
  if (large == nullptr || parts_.own.is_lost(op)) {
    return false;
  }
  auto answer = large_answer_of(op, *large, now);
  if (!answer) {
    return false;
  }
  op.read.answer = std::make_unique<Outcome>(std::move(*answer));
  ask_of_large(op, *large, now);
  return true;
}

void Reads::ask_of_large(Op& op, const Collection& large, Now now) {
  ReadState& read = op.read;
  read.clean = core_.rounds(op.key.partition()).clean;
  read.phase = Phase::kAsking;
  read.acks.add(parts_.own.ack(op, core_.config.durability, /*is_empty=*/false));
  if (read.rule.needed <= 1 && read.rule.primary <= 1) {
    complete(op, now);
  } else {
    read.local_digest = large.digest();
    ask_others(op, now);
  }
}

/// Continues a read after loading a key that may be large. `state` may lack the elements of an
/// in-memory collection. Returns false if the ordinary read path must continue, with the full state
/// in `op.read.merged`.
bool Reads::take_own_large(Op& op, const State& state, Now now) {
  if (op.kind == OpKind::kRead ||
      (op.kind == OpKind::kModify && state.siblings.size() >= core_.config.hinted_changes_min)) {
    core_.keep_if_large(LocalStateLoader::ref(op), state);
  }
  if (begin_on_large(op, now)) {
    return true;
  }
  if (const Collection* large = core_.large_keys.find(LocalStateLoader::ref(op));
      large != nullptr && state.siblings.empty()) {
    op.read.merged = large->full_state();
  } else if (&state != &op.read.merged) {
    op.read.merged = state;
  }
  return false;
}

/// Returns true if `state` has seen writes that `held` has not, and all of them are by `writer`.
bool Reads::is_ahead_by(ActorId writer, const State& state, const State& held) {
  const auto entries = state.context.vector();
  const auto dots = state.context.dots();
  return state.context.stamp_of(writer) > held.context.stamp_of(writer) &&
         std::all_of(entries.begin(), entries.end(),
                     [&](const CausalContext::Entry& entry) {
                       return entry.actor == writer ||
                              held.context.stamp_of(entry.actor) >= entry.stamp;
                     }) &&
         std::all_of(dots.begin(), dots.end(), [&](const Dot& dot) {
           return dot.actor == writer || held.context.covers(dot);
         });
}

/// Returns true if the local collection is unchanged since the read's reply was computed.
bool Reads::is_as_answered(const Op& op) {
  const Collection* large = core_.large_keys.find(op.key.ref());
  return large != nullptr && large->digest() == op.read.local_digest;
}

/// Returns true if the reply computed at the start of the read is still valid although the peer's
/// state differs. There are two such cases: the peer is ahead only by writes that this node made
/// after the read began, or it is a fallback node whose changes this node already has.
bool Reads::is_written_since(const Op& op, const FetchReply& reply) {
  State state;
  if (!core_.ports.decode(op.key.ref(), reply.record, &state)) {
    return false;
  }
  const State& head = op.read.answer->state;
  return is_ahead_by(parts_.own.actor(op), state, head) ||
         (parts_.own.lone_collection(op) != nullptr && Collection::is_change(state) &&
          std::ranges::all_of(state.context.dots(), [&](const Dot& dot) {
            return dot.actor == parts_.own.actor(op) || head.context.covers(dot);
          }));
}

/// Returns true if the read may fetch a peer's differences and store them locally. Otherwise it
/// merges full states in memory, which needs no disk space.
bool Reads::may_catch_up(const Op& op, const Asked& asked) const {
  return op.kind != OpKind::kExplain && op.home == 0 && !asked.is_fallback &&
         !op.read.wants_full_states && core_.takes_writes();
}

/// Starts exchanging differences with a replica whose state differs. Returns false if the key is
/// not known to be a large collection on either node.
bool Reads::catch_up(Op& op, Asked& asked, const FetchReply& reply, Now now) {
  const bool is_large = op.read.answer != nullptr || core_.large_keys.find(op.key.ref()) != nullptr;
  if (reply.record != kRecordOmitted && !(is_large && may_catch_up(op, asked))) {
    return false;
  }
  if (!std::exchange(asked.is_catching_up, true)) {
    ++core_.metrics.stale_reads;
    parts_.catch_ups.exchange(
        op.key.ref(), asked.node, CatchUps::Await::kLocalReplica, now,
        [this, id = op.id, node = asked.node](const CaughtUp& result, Now later) {
          on_caught_up(id, node, result, later);
        });
  }
  return true;
}

/// Continues a read after fetching a peer's differences. The earlier result is still valid if the
/// peer had nothing new apart from this node's later writes. Otherwise the local replica is read
/// again.
void Reads::on_caught_up(uint64_t id, NodeId node, const CaughtUp& result, Now now) {
  Op* op = parts_.requests.find(id);
  if (op == nullptr || op->stage != Op::Stage::kReading) {
    return;
  }
  ReadState& read = op->read;
  const auto asked = std::ranges::find(read.asked, node, &Asked::node);
  if (asked == read.asked.end() || asked->status != Asked::Status::kWaiting) {
    return;
  }
  if (read.phase == Phase::kAsking &&
      (parts_.own.is_lost(*op) || (!result.ok && !core_.takes_writes()))) {
    return begin_again(*op, now);
  }
  if (read.phase == Phase::kAsking && !result.ok && result.has_new_data) {
    // The local replica is stale and cannot store the missing data.
    return parts_.request_router.leave(*op, now);
  }
  if (read.phase != Phase::kAsking || !result.ok || !result.counts) {
    asked->status = Asked::Status::kFailed;
    return evaluate_quorum(*op, now);
  }
  const State& seen = read.answer != nullptr ? read.answer->state : read.merged;
  if (!result.has_new_data && (includes_context(seen.context, result.head.context) ||
                               is_ahead_by(parts_.own.actor(*op), result.head, seen))) {
    asked->status = Asked::Status::kDone;
    asked->digest = read.local_digest;
    read.acks.add(ack_of(*op, *asked));
    return evaluate_quorum(*op, now);
  }
  if (std::ranges::find(read.caught_up, node) == read.caught_up.end()) {
    read.caught_up.push_back(node);
  }
  parts_.requests.renew(*op);
  begin(*op, now);
}

void Reads::count_caught_up(Op& op) {
  ReadState& read = op.read;
  for (size_t i = 0; i < read.caught_up.size(); ++i) {
    read.asked.push_back(
        {.node = read.caught_up[i], .status = Asked::Status::kDone, .digest = read.local_digest});
    read.acks.add(ack_of(op, read.asked.back()));
  }
}

}  // namespace kindred
