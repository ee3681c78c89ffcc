#include "replication/atomic/execution/large_operation.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/types/string/bitfield.h"
#include "replication/types/string/string_change.h"

namespace kindred::atomic {

namespace {

/// The length to which SETRANGE, SETBIT or BITFIELD pads a string.
uint64_t padded_length(const Operation& operation) {
  return types::visit_change(operation, []<typename Change>(const Change& change) -> uint64_t {
    if constexpr (std::is_same_v<Change, types::string_change::SetRange>) {
      return static_cast<uint64_t>(std::max<int64_t>(change.offset, 0));
    } else if constexpr (std::is_same_v<Change, types::string_change::EditBits>) {
      std::vector<types::BitfieldOp> edits;
      return types::decode_bitfield(change.program, &edits) ? types::bytes_written(edits) : 0;
    } else {
      return 0;
    }
  });
}

/// Estimates the work of an operation as a number of copied bytes.
uint64_t work_bytes(const Operation& operation, const types::StagedKey& key) {
  if (operation.kind == OpKind::kRead) {
    return !key.is_large() && has_elements(key.head()) ? key.value_bytes() : 0;
  }
  // Sorting and indexing small elements takes much longer than copying them.
  const uint64_t weight = operation.modification == Modification::kElements ? 16 : 1;
  return weight * operation.value.size() +
         (key.is_large() ? 0 : std::max(key.value_bytes(), padded_length(operation)));
}

}  // namespace

bool is_large_operation(const core::ShardCore& core, const Operation& operation,
                        const types::StagedKey& key) {
  return work_bytes(operation, key) >= kBackgroundBytesMin && core.large.has_background_threads();
}

/// Owns all data that the background thread uses, because the leader may resign and destroy its own
/// state while the job runs.
struct LargeOperation::Job {
  KeyHolder name;
  Operation operation;
  std::optional<Keyspace> keyspace;
  types::Resolve resolve;
  types::StagingContext staging;
  // A second reference to the key's data, which forces the background thread to copy shared data
  // before modifying it.
  types::StagedKey original;
  types::StagedKey key;
  Outcome outcome;
  bool is_done = false;  // Only the shard's thread accesses this flag.
};

LargeOperation::LargeOperation(LogContext& context, uint16_t partition, const Operation& operation,
                               const types::StagedKey& key, const types::StagingContext& staging)
    : job_(std::make_shared<Job>()) {
  job_->name.assign(operation.key);
  job_->operation = operation;
  job_->operation.key = job_->name.ref();
  job_->operation.value = Value::kept(operation.value.bytes());
  job_->resolve = *staging.resolve;
  job_->staging = staging;
  job_->staging.resolve = &job_->resolve;
  if (staging.keyspace != nullptr) {
    job_->staging.keyspace = &job_->keyspace.emplace(*staging.keyspace);
  }
  job_->original = job_->key = key;

  LargeRecordPorts::BackgroundComputation work;
  work.key_hash = operation.key.hash;
  work.bytes = std::min<uint64_t>(work_bytes(operation, key), kRecordBytesMax);
  work.compute = [job = job_](const auto&) {
    job->outcome = job->key.run(job->operation, job->staging);
  };
  work.then = [job = job_, &context, partition](Now) {
    job->original = {};
    job->is_done = true;
    context.wake(partition);
  };
  context.core.large.run_in_background(std::move(work));
}

bool LargeOperation::is_done() const {
  return job_->is_done;
}

Outcome LargeOperation::take(types::StagedKey* key) {
  KINDRED_ASSERT(is_done(), "A procedure waits for its large operation.");
  *key = std::move(job_->key);
  return std::move(job_->outcome);
}

Procedure::Status SingleOperation::resume(ProcedureKeys& keys, Outcome* outcome) {
  if (!keys.precompute(operation_)) {
    return Status::kWaitsForKeys;
  }
  *outcome = keys.run(operation_);
  return Status::kCommit;
}

}  // namespace kindred::atomic
