#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/transfer/follow/batch_reader.h"
#include "server/transfer/follow/checkpoint.h"
#include "server/transfer/follow/retrying_client.h"

namespace kindred::transfer {

/// The name of the checkpoint's key in database 0. For a shard of a Redis Cluster, a colon and the
/// shard's first slots follow.
inline constexpr std::string_view kCheckpointKey = "kindred:unfinished-import";

/// Decodes the value of a checkpoint's key. Returns nullopt if it is invalid.
std::optional<Checkpoint> checkpoint_in(const std::string& value);

/// Stops the import with a report about a change that the target cannot apply.
void report_rejection(const Change& change, std::string_view reason, ImportStatus& status);

/// Applies batches to the target exactly once, by committing each together with a checkpoint. The
/// checkpoint's key begins with a random id of the process that may write. Not thread-safe.
class CheckpointStore {
 public:
  /// Reads the checkpoint, if there is one, and excludes any process that used it before.
  CheckpointStore(RetryingClient& target, std::string key, ImportStatus& status);

  const Checkpoint& checkpoint() const { return checkpoint_; }

  /// Atomically applies the changes and stores `next`, waiting for the target as long as necessary.
  /// If the target rejects a change, the import stops, and cannot be resumed beyond that change.
  void commit(Checkpoint next, std::span<const Change> changes = {});
  /// Runs SWAPDB and keeps the checkpoint in database 0. The checkpoint's position is invalid until
  /// the next commit sets it.
  void swap_databases(uint64_t first, uint64_t second);
  /// Deletes the checkpoint.
  void remove();
  /// Tries once to delete the checkpoint of a failed import, unless another process has taken over.
  void withdraw(const client::Endpoint& endpoint) const;

 private:
  std::string value_after(Checkpoint next) const;
  /// Runs a transaction that stores `value`. Returns its replies, or none if they were lost.
  Replies run_once(const Commands& transaction, const std::string& value);

  RetryingClient& target_;
  const std::string key_;
  ImportStatus& status_;
  const std::string owner_;
  Checkpoint checkpoint_;
  std::string value_;  // What the key holds.
};

}  // namespace kindred::transfer
