// A write whose record would be a long copy (docs/design/large-values.md).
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
  const StoreStatus status =
      core_.commit_state(op.key.ref(), before, state, hints_.durability_of(op), op.id, now);
  if (status == StoreStatus::kFailed) {
    return fail(op, core_.storage_error(), 0, 0, now);
  }
  op.written = true;
  if (status == StoreStatus::kPending) {
    storing_[op.id] = op.key.partition();
  }
  load_to_send(op, /*is_committed=*/true, now);
}

}  // namespace kindred
