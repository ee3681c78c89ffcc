// A write whose record would be a long copy (docs/design/large-values.md).
#include <memory>
#include <utility>

#include "replication/coordinator/writes.h"

namespace kindred {

/// The record is made as it is stored, on another thread. It is read back, and sent then.
[[gnu::noinline]] void Writes::store_first(Op& op, const LiveMark& before, const State& state,
                                           Now now) {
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
                   : core_.commit_hint(OwnState::ref(op), op.write.home_before, owned, {},
                                       durability, op.id);
  if (status == StoreStatus::kFailed) {
    return fail(op, core_.storage_error(), 0, 0, now);
  }
  op.written = true;
  if (op.home != 0) {
    if (status == StoreStatus::kPending) {
      storing_hints_[op.id].assign(OwnState::ref(op));
    }
    return encode_to_send(op, std::move(owned));
  }
  if (status == StoreStatus::kPending) {
    storing_[op.id] = op.key.partition();
  }
  load_to_send(op, /*is_committed=*/true, now);
}

/// A fallback can't read it back: its hint may be delivered and gone by then.
void Writes::encode_to_send(Op& op, State&& state) {
  op.write.phase = Phase::kLoadingAgain;
  op.write.home_clean = state.round;
  const auto record = std::make_shared<Value>();
  LargeRecordPorts::Aside work;
  work.key_hash = op.key.hash();
  work.bytes = value_bytes(state);
  work.compute = [record, key_hash = work.key_hash, state = std::move(state)](
                     const auto& make_record) { *record = make_record(key_hash, state); };
  work.then = [this, record, id = op.id, epoch = op.epoch](Now later) {
    if (Op* waited = parts_.requests.find(id); waited != nullptr) {
      core_.now_ms = later.cluster_ms;
      waited->write.home_record = std::move(*record);
      // As in send_to_new_owners().
      return waited->epoch == epoch ? send_hinted(*waited, later) : fail_unknown(*waited, later);
    }
  };
  core_.large.run_aside(std::move(work));
}

void Writes::send_hinted(Op& op, Now now) {
  op.write.phase = Phase::kSent;
  if (storing_hints_.contains(op.id)) {
    op.write.waiting.push_back(core_.self);
  } else {
    op.write.acks.add(parts_.own.ack(op, hints_.durability_of(op), /*is_empty=*/false));
  }
  core_.large.take_up_made(op.key.hash(), op.write.home_record);
  send(op, op.write.home_record.bytes(), now);
  judge(op, now);
}

}  // namespace kindred
