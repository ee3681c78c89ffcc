#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/atomic/large_operation.h"
#include "replication/atomic/working_set.h"
#include "replication/ports/procedure.h"

namespace kindred {

/// The rules and the next timestamp for an operation of a leader on `key`.
StagingContext staging_context(const ShardCore& core, const KeyRef& key, ActorId actor,
                               const MutationTime& time, const Resolve& resolve);

/// The keys that a running procedure has opened. Its writes go to private snapshots, and enter the
/// working set only by commit(). Destroying it rolls them back and unlocks the keys.
class StagedTransaction final : public ProcedureKeys {
 public:
  StagedTransaction(LogContext& context, WorkingSet& working_set, uint16_t partition,
                    const MutationTime& time, const Resolve& resolve)
      : context_(context),
        core_(context.core),
        working_set_(working_set),
        partition_(partition),
        time_(time),
        resolve_(resolve) {}
  StagedTransaction(const StagedTransaction&) = delete;
  StagedTransaction& operator=(const StagedTransaction&) = delete;
  ~StagedTransaction() override;

  /// Call it before each Procedure::resume(). Returns whether all keys that were loading are open,
  /// and no other thread is computing an operation.
  [[nodiscard]] bool prepare(Now now);
  /// Whether a key could not be loaded.
  bool has_failed() const { return has_failed_; }
  /// Adds the writes to the open batch, or returns why they are too large.
  [[nodiscard]] OutcomeCode commit();
  size_t operations() const { return operations_; }
  /// An estimate of the bytes that the writes add to the entry.
  size_t written_bytes() const;

  [[nodiscard]] Access open(const KeyRef& key) override;
  [[nodiscard]] bool precompute(const Operation& operation) override;
  Outcome run(const Operation& operation) override;
  uint64_t fingerprint(const KeyRef& key) override;
  uint64_t now_ms() const override { return time_.now_ms; }

 private:
  struct OpenKey {
    WorkingKey* shared = nullptr;
    StagedKey own;
    size_t argument_bytes = 0;  // of the writes
    bool is_written = false;
  };

  OpenKey& opened(const KeyRef& key);
  bool awaits_expiry(const Operation& operation, const OpenKey& key);
  StagingContext staging_for(const OpenKey& key) const;

  LogContext& context_;
  ShardCore& core_;
  WorkingSet& working_set_;
  const uint16_t partition_;
  MutationTime time_;
  uint64_t waits_until_us_ = 0;
  const Resolve& resolve_;
  Now now_;
  std::unordered_map<std::string_view, OpenKey> keys_;  // the names are those of the WorkingKeys
  std::vector<KeyHolder> loading_;
  std::optional<LargeOperation> precomputed_;  // the next operation
  size_t operations_ = 0;
  bool has_failed_ = false;
};

}  // namespace kindred
