#pragma once

#include <memory>
#include <optional>

#include "replication/atomic/execution/term_state.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::atomic {

/// Executes an operation on the shard's thread. Returns nullopt, leaving `key` unchanged, if that
/// needs the disk or would take too long. The caller then starts a BackgroundOperation.
[[nodiscard]] std::optional<Outcome> try_operation(TermState& term, const Operation& operation,
                                                   const types::StagingContext& staging,
                                                   types::StagedKey* key);

/// Runs one operation on a snapshot of its key in a background thread, and then schedules the
/// group to run. Destroying the object discards the result.
class BackgroundOperation {
 public:
  BackgroundOperation(TermState& term, const Operation& operation,
                      const types::StagingContext& staging, const types::StagedKey& key);

  bool is_done() const;
  /// Returns true if the operation is done because a page of its key could not be read.
  bool has_failed() const;
  /// Returns the operation's result and replaces `*key` with the updated snapshot. The operation
  /// must have succeeded.
  Outcome take(types::StagedKey* key);

 private:
  struct Job;
  std::shared_ptr<Job> job_;
};

}  // namespace kindred::atomic
