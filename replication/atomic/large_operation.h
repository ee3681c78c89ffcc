#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "replication/atomic/log_context.h"
#include "replication/ports/procedure.h"
#include "replication/types/staged_key.h"

// A leader computes operations on large values on another thread (docs/design/large-values.md).
namespace kindred {

/// Whether the operation would occupy the shard's thread for too long, and there is another thread.
bool is_large_operation(const ShardCore& core, const Operation& operation, const StagedKey& key);

/// Runs one operation on a snapshot of its key, and then wakes the partition. Destroying the object
/// abandons the result.
class LargeOperation {
 public:
  LargeOperation(LogContext& context, uint16_t partition, const Operation& operation,
                 const StagedKey& key, const StagingContext& staging);

  bool is_done() const;
  /// Requires is_done(). Replaces `key` by the version after the operation.
  Outcome take(StagedKey* key);

 private:
  struct Job;
  std::shared_ptr<Job> job_;
};

/// Presents a single operation as a procedure, so that it can be suspended with its key locked.
class SingleOperation final : public Procedure {
 public:
  /// `operation` outlives this object.
  explicit SingleOperation(const Operation& operation) : operation_(operation) {}

  std::span<const KeyRef> declared_keys() const override { return {&operation_.key, 1}; }
  [[nodiscard]] Status resume(ProcedureKeys& keys, Outcome* outcome) override;

 private:
  const Operation& operation_;
};

}  // namespace kindred
