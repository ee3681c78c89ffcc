#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "replication/atomic/log/log_context.h"
#include "replication/ports/procedure.h"
#include "replication/types/execution/staged_key.h"

// A leader computes operations on large values on another thread (docs/design/large-values.md).
namespace kindred::atomic {

/// Returns true if the operation would block the shard's thread for too long and a background
/// thread can run it instead.
bool is_large_operation(const core::ShardCore& core, const Operation& operation,
                        const types::StagedKey& key);

/// Runs one operation on a snapshot of its key in a background thread, and then schedules the
/// partition to run. Destroying the object discards the result.
class LargeOperation {
 public:
  LargeOperation(LogContext& context, uint16_t partition, const Operation& operation,
                 const types::StagedKey& key, const types::StagingContext& staging);

  bool is_done() const;
  /// Returns the operation's result and replaces `*key` with the updated state. Requires is_done().
  Outcome take(types::StagedKey* key);

 private:
  struct Job;
  std::shared_ptr<Job> job_;
};

/// Wraps a single operation in the Procedure interface that scripts use, so that it can be
/// suspended with its key locked.
class SingleOperation final : public Procedure {
 public:
  /// `operation` must outlive this object.
  explicit SingleOperation(const Operation& operation) : operation_(operation) {}

  std::span<const KeyRef> declared_keys() const override { return {&operation_.key, 1}; }
  [[nodiscard]] Status resume(ProcedureKeys& keys, Outcome* outcome) override;

 private:
  const Operation& operation_;
};

}  // namespace kindred::atomic
