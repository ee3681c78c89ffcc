// Writes that make no version of their own: they bring a state to the owners.
#include <algorithm>
#include <utility>

#include "replication/coordinator/writes.h"
#include "replication/core/actor_succession.h"

namespace kindred {

/// WAIT: the state as it is here goes to all other owners; their acks are counted. Where the write
/// that is waited for is not part of it, they would say nothing about that write.
void Writes::spread(Op& op, const Operation& operation, const State& state, Now now) {
  op.write.phase = Phase::kSent;
  op.write.outcome = Outcome{};
  const auto& awaited = operation.context.covered.dots();
  if (!std::all_of(awaited.begin(), awaited.end(),
                   [&](const Dot& dot) { return state.context.covers(dot); })) {
    return finish(op, Outcome{}, now);
  }
  op.write.acks.add(parts_.own.ack(op, core_.config.durability, /*is_empty=*/false));
  send(op, core_.ports.encode(op.key.ref(), state), now);
  judge(op, now);
}

/// What a key was at its old place keeps its dots, so it may be carried any number of times.
void Writes::carry(Op& op, const Operation& operation, const State& state, Now now) {
  State carried;
  if (core_.cluster().regrouping.phase != Regrouping::Phase::kCarrying ||
      !core_.ports.decode(op.key.ref(), operation.value.bytes(), &carried)) {
    return fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  core_.filter(op.key.ref(), carried);
  if (carried.never_written()) {
    return finish(op, Outcome{}, now);
  }
  core_.clock.observe(now.cluster_ms, carried.highest_stamp());
  State merged = merge(state, carried);
  merged.round = state.round;
  op.write.dot = Dot{merged.highest_stamp(), parts_.own.actor_to_write(op)};
  op.write.outcome = Outcome{};
  note_own_term(op, state);
  store(op, live_mark(state), merged, now);
}

void Writes::store_change(Op& op, Collection& held, Collection after, const State& change,
                          Now now) {
  WriteState& write = op.write;
  write.phase = Phase::kSent;
  const Durability durability = hints_.durability_of(op);
  const StoreStatus status =
      core_.commit_collection(op.key.ref(), held, std::move(after), durability, op.id, now);
  if (status == StoreStatus::kFailed) {
    return fail(op, core_.storage_error(), 0, 0, now);
  }
  op.written = write.is_change = true;
  write.home_record = core_.encode_to_keep(op.key.ref(), change);
  write.home_clean = core_.rounds(op.key.partition()).clean;
  if (status == StoreStatus::kDone) {
    write.acks.add(parts_.own.ack(op, durability, /*is_empty=*/false));
  } else {
    write.waiting.push_back(core_.self);
    storing_[op.id] = op.key.partition();
  }
  send(op, write.home_record.bytes(), now);
  judge(op, now);
}

/// This replica may have changed its term, or applied later entries, since it stored the write.
void Writes::note_own_term(Op& op, const State& state) {
  const ReplicateAck logged = parts_.own.log_ack(op, op.write.dot.stamp);
  op.write.order.add(logged);
  if (logged.term != 0) {
    op.write.highest = std::max({op.write.highest, logged.highest, state.highest_dot()});
  }
}

/// What is stored here already is gathered a quorum for under the new rules, also where this node
/// has lost the partition meanwhile: then it sends, and counts for nothing.
void Writes::send_to_new_owners(Op& op, Now now) {
  // A fallback's hint may be gone to one who is an owner now. What it was to stamp again goes on.
  if (op.home != 0) {
    return op.write.phase == Phase::kLoadingAgain ? void() : fail_unknown(op, now);
  }
  parts_.requests.renew(op);
  load_to_send(op, /*is_committed=*/false, now);
}

/// `is_committed`: under the request's id of now, so the engine's answer to that counts.
void Writes::load_to_send(Op& op, bool is_committed, Now now) {
  op.write.phase = Phase::kLoadingAgain;
  op.write.is_change = false;
  State held;
  parts_.own.load(
      op, &held, now,
      [this, is_committed](Op& loaded, LoadStatus status, const State& state, Now later) {
        return status == LoadStatus::kLoaded ? send_stored(loaded, state, is_committed, later)
                                             : fail_unknown(loaded, later);
      });
}

void Writes::send_stored(Op& op, const State& state, bool is_committed, Now now) {
  const Copy& copy = core_.copies.at(op.key.partition());
  if (op.kind != OpKind::kSpread && !has_kept_writes_of(copy, op.write.dot.actor)) {
    return fail_unknown(op, now);
  }
  op.write.phase = Phase::kSent;
  note_own_term(op, state);
  const std::string_view record = core_.ports.encode(op.key.ref(), state);
  const Durability durability = hints_.durability_of(op);
  StoreStatus status = StoreStatus::kDone;
  if (is_committed) {
    status = storing_.contains(op.id) ? StoreStatus::kPending : StoreStatus::kDone;
  } else if (copy.state == CopyState::kWhole && op.kind != OpKind::kSpread) {
    const LiveMark mark = live_mark(state);
    status = core_.commit(op.key.ref(), mark, mark, record, durability, op.id, now);
  }
  if (status == StoreStatus::kFailed) {
    return fail_unknown(op, now);
  }
  if (status == StoreStatus::kPending) {
    storing_[op.id] = op.key.partition();
    op.write.waiting.push_back(core_.self);
  } else if (copy.state == CopyState::kWhole) {
    op.write.acks.add(core_.ack_of(core_.self, op.key.partition(), durability));
  }
  send(op, record, now);
  judge(op, now);
}

void Writes::on_wait(Op& op, Now now) {
  if (op.write.phase != Phase::kSent) {
    return;
  }
  if (op.write.refused.empty()) {
    return judge(op, now);
  }
  if (op.home != 0) {
    return send_to_refused(op, op.write.home_record.bytes());
  }
  State held;
  parts_.own.load(op, &held, now,
                  [this](Op& loaded, LoadStatus status, const State& state, Now later) {
                    if (loaded.write.phase != Phase::kSent) {
                      return status != LoadStatus::kLoaded && KINDRED_BUG(late_load_answers)
                                 ? fail(loaded, OutcomeCode::kStorageFailed, 0, 0, later)
                                 : void();
                    }
                    if (status == LoadStatus::kLoaded) {
                      send_to_refused(loaded, core_.ports.encode(loaded.key.ref(), state));
                    } else {
                      parts_.requests.wake_at(loaded, later.mono_us + kEpochRetryUs);
                    }
                  });
}

void Writes::send_to_refused(Op& op, std::string_view record) {
  const Replicate message = hints_.message(op, record);
  for (const NodeId node : op.write.refused) {
    op.write.waiting.push_back(node);
    core_.ports.send(node, message);
  }
  op.write.refused.clear();
}

}  // namespace kindred
