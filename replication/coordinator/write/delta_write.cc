#include "replication/coordinator/write/delta_write.h"

#include <algorithm>
#include <utility>

#include "replication/types/collections/difference.h"
#include "replication/types/data_type.h"
#include "replication/types/element_request.h"

namespace kindred::coordinator {

namespace {

/// Adjusts a write for a state that may lack acknowledged writes.
Operation for_partial_read(Operation operation) {
  pages::charge_work(0, operation.value.size());
  types::ElementRequest request;
  if (operation.modification == Modification::kElements &&
      types::decode_request(operation.value.bytes(), &request)) {
    types::data_type(request.type).adapt_to_partial_read(&request);
    operation.value = Value::taken(types::encode_request(request));
  }
  return operation;
}

}  // namespace

DeltaWrite::DeltaWrite(core::ShardCore& core, const CoordinatedOp& op,
                       core::SharedCollection stored, const Dot& above, Now now)
    : stored_(std::move(stored)),
      read_(op.read.merged),
      resolve_(types::resolve_by(core.ports)),
      write_context_(core.store.write_context()) {
  if (const Keyspace* keyspace = core.topology.keyspace_of(op.key.ref().key); keyspace != nullptr) {
    staging_.keyspace = &keyspace_.emplace(*keyspace);
  }
  staging_.time = now.cluster_ms;
  staging_.limits = {core.config.value_bytes_max, core.config.siblings_max};
  staging_.resolve = &resolve_;
  staging_.paging = core.config.paging;
  staging_.actor = above.actor;
  staging_.stamp_above = above.stamp;
  add(op);
}

void DeltaWrite::add(const CoordinatedOp& op) {
  requests_.push_back(op.id);
  operations_.emplace_back(op.operation);
}

void DeltaWrite::compute() {
  types::Collection merged = *stored_;
  // Hints usually hold only this node's own earlier deltas, and merging those would search the
  // collection for the elements that they removed.
  if (!types::Collection::is_change(read_) ||
      !includes_context(merged.head().context, read_.context)) {
    types::merge_into(&merged, read_);
  }
  const types::StagedKey base = merged.should_pack(staging_.paging)
                                    ? types::StagedKey(merged.full_state())
                                    : types::StagedKey(merged);
  types::StagedKey key = base;
  Result result;
  for (const OwnedOperation& request : operations_) {
    result.outcomes.push_back(key.run(for_partial_read(request.operation), staging_));
    result.dot = std::max(result.dot, result.outcomes.back().dot);
    if (result.outcomes.front().code != OutcomeCode::kOk) {
      break;  // The other requests would share the first one's error.
    }
  }
  if (!result.dot.is_zero()) {
    result.change = key.effect_since(base, staging_.actor).state;
    result.write.emplace(core::LocalKeyState{key.head(), key.shared_collection()}, write_context_);
  }
  result_ = std::move(result);
}

bool DeltaWrite::applies_to(const core::LocalKeyState& held, ActorId actor) const {
  return actor == staging_.actor && held.large != nullptr &&
         held.large->has_same_origin(*stored_) && held.digest() == stored_->digest();
}

}  // namespace kindred::coordinator
