// Handles writes whose records are too large to encode on the shard's thread
// (docs/design/large-values.md).
#include <memory>
#include <utility>

#include "replication/coordinator/writes.h"

namespace kindred {

/// Stores the state first, which encodes it on a background thread. The record is then read back
/// and sent to the other replicas.
void Writes::store_first(Op& op, const KeyStats& before, const State& state, Now now) {
  if (const OutcomeCode error = core_.size_error(value_bytes(state)); error != OutcomeCode::kOk) {
    return fail(op, error, 0, 0, now);
  }
  if (op.write.has_version) {
    op.keep_version();
  }
  State owned = state;
  owned.own();
  const Durability durability = hints_.durability_of(op);
  const StoreStatus status =
      op.home == 0 ? core_.commit_state(op.key.ref(), before, owned, durability, op.id, now)
                   : core_.commit_hint(LocalStateLoader::ref(op), op.write.hint_before, owned, {},
                                       durability, op.id);
  if (status == StoreStatus::kFailed) {
    return fail(op, core_.storage_error(), 0, 0, now);
  }
  op.written = true;
  if (op.home != 0) {
    if (status == StoreStatus::kPending) {
      storing_hints_[op.id].assign(LocalStateLoader::ref(op));
    }
    return encode_to_send(op, std::move(owned));
  }
  if (status == StoreStatus::kPending) {
    storing_[op.id] = op.key.partition();
  }
  load_to_send(op, /*is_committed=*/true, now);
}

/// Encodes the state in the background and sends it. A fallback node cannot read the record back
/// from storage, because its hint may already have been delivered and erased.
void Writes::encode_to_send(Op& op, State&& state) {
  op.write.phase = Phase::kLoadingAgain;
  op.write.hint_clean = state.round;
  const auto record = std::make_shared<Value>();
  LargeRecordPorts::BackgroundComputation work;
  work.key_hash = op.key.hash();
  work.bytes = value_bytes(state);
  work.compute = [record, key_hash = work.key_hash, state = std::move(state)](
                     const auto& make_record) { *record = make_record(key_hash, state); };
  work.then = [this, record, id = op.id, epoch = op.epoch](Now later) {
    if (Op* waited = parts_.requests.find(id); waited != nullptr) {
      core_.now_ms = later.cluster_ms;
      waited->write.hint_record = std::move(*record);
      // If the partition's replicas changed meanwhile, fail the write, because a fallback node
      // cannot resend it (see send_to_new_replicas()).
      return waited->epoch == epoch ? send_hinted(*waited, later) : fail_unknown(*waited, later);
    }
  };
  core_.large.run_in_background(std::move(work));
}

void Writes::send_hinted(Op& op, Now now) {
  op.write.phase = Phase::kSent;
  if (storing_hints_.contains(op.id)) {
    op.write.waiting.push_back(core_.self);
  } else {
    op.write.acks.add(parts_.own.ack(op, hints_.durability_of(op), /*is_empty=*/false));
  }
  core_.large.adopt_encoded(op.key.hash(), op.write.hint_record);
  send(op, op.write.hint_record.bytes(), now);
  evaluate_quorum(op, now);
}

}  // namespace kindred
