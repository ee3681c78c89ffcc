// Writes that make no version of their own: they bring a state to the owners.
#include <algorithm>
#include <utility>

#include "replication/coordinator/writes.h"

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

}  // namespace kindred
