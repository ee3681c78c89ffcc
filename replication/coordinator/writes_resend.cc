// Sends existing states to the replicas without creating a new version, for example for WAIT, key
// migration and retries.
#include <algorithm>
#include <utility>

#include "replication/coordinator/writes.h"
#include "replication/core/actor_succession.h"

namespace kindred {

/// Implements WAIT by sending the local state to all other replicas and counting their
/// acknowledgements. The count is 0 if the local state does not include the awaited writes.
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
  evaluate_quorum(op, now);
}

/// Merges a migrated key into its new location. Its versions keep their ids, so repeating the
/// migration is harmless.
void Writes::carry(Op& op, const Operation& operation, const State& state, Now now) {
  State carried;
  if (core_.cluster().key_migration.phase != KeyMigration::Phase::kMigrating ||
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
  store(op, key_stats(state), merged, now);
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
  write.hint_record = core_.encode_to_keep(op.key.ref(), change);
  write.hint_clean = core_.rounds(op.key.partition()).clean;
  if (status == StoreStatus::kDone) {
    write.acks.add(parts_.own.ack(op, durability, /*is_empty=*/false));
  } else {
    write.waiting.push_back(core_.self);
    storing_[op.id] = op.key.partition();
  }
  send(op, write.hint_record.bytes(), now);
  evaluate_quorum(op, now);
}

/// Records the local replica's current election term and newest version of the key, as a peer's
/// acknowledgement would. Both may have changed since the write was stored.
void Writes::note_own_term(Op& op, const State& state) {
  const ReplicateAck logged = parts_.own.log_ack(op, op.write.dot.stamp);
  op.write.order.add(logged);
  if (logged.term != 0) {
    op.write.highest = std::max({op.write.highest, logged.highest, state.highest_dot()});
  }
}

/// This node may no longer be a replica of the partition. In that case it still sends the write,
/// but does not count towards the quorum.
void Writes::send_to_new_replicas(Op& op, Now now) {
  // A fallback node cannot resend, because its hint may already have been delivered. It fails the
  // write unless the state is already being reloaded.
  if (op.home != 0) {
    return op.write.phase == Phase::kLoadingAgain ? void() : fail_unknown(op, now);
  }
  parts_.requests.renew(op);
  load_to_send(op, /*is_committed=*/false, now);
}

/// Reloads the key and sends it to the replicas. `is_committed` means that the write was stored
/// under the request's current id and need not be stored again.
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
  const LocalReplica& copy = core_.copies.at(op.key.partition());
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
  } else if (copy.state == ReplicaState::kBootstrapped && op.kind != OpKind::kSpread) {
    const KeyStats mark = key_stats(state);
    status = core_.commit(op.key.ref(), mark, mark, record, durability, op.id, now);
  }
  if (status == StoreStatus::kFailed) {
    return fail_unknown(op, now);
  }
  if (status == StoreStatus::kPending) {
    storing_[op.id] = op.key.partition();
    op.write.waiting.push_back(core_.self);
  } else if (copy.state == ReplicaState::kBootstrapped) {
    op.write.acks.add(core_.ack_of(core_.self, op.key.partition(), durability));
  }
  send(op, record, now);
  evaluate_quorum(op, now);
}

void Writes::on_wait(Op& op, Now now) {
  if (op.write.phase != Phase::kSent) {
    return;
  }
  if (op.write.refused.empty()) {
    return evaluate_quorum(op, now);
  }
  if (op.home != 0) {
    return send_to_refused(op, op.write.hint_record.bytes());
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
