#pragma once

#include <optional>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::coordinator {

/// Computes a batch of leaderless writes on a snapshot of their key. It owns its inputs, so open(),
/// run(), close() and applied_to() can run as PageWork. They may throw pages::PageFault, and can
/// then be called again.
class StagedWrite {
 public:
  /// `op` is the batch's first request, whose quorum read has finished. New versions get ids above
  /// `above`, with the same actor.
  StagedWrite(core::ShardCore& core, const CoordinatedOp& op, core::LocalKeyState held,
              const Dot& above, Now now);
  StagedWrite(const StagedWrite&) = delete;
  StagedWrite& operator=(const StagedWrite&) = delete;

  /// Merges the result of the quorum read into the snapshot. It must be called first.
  void open();
  void run(const Operation& operation) { outcome_ = key_.run(operation, staging_); }
  /// Returns the outcome of the last run().
  Outcome take_outcome() { return std::move(outcome_); }
  void set_savepoint() { savepoint_ = key_; }
  void roll_back() { key_ = savepoint_; }
  /// Computes effect() after the last operation.
  void close();

  const core::LocalKeyState& snapshot() const { return snapshot_; }
  const types::StagedKey& key() const { return key_; }
  uint64_t now_ms() const { return staging_.time.now_ms; }
  /// Returns the id of the last write, or zero if nothing has changed.
  Dot dot() const;
  /// Returns the delta or full state to send to the other nodes.
  const types::StagedEffect& effect() const { return effect_; }
  /// Returns false if the same actor has written the key since the snapshot. The result of this
  /// write would claim to have seen that one.
  bool applies_to(const core::LocalKeyState& current) const;
  /// Returns the state to store, which includes what other nodes have written since the snapshot.
  core::LocalKeyState applied_to(const core::LocalKeyState& current) const;

 private:
  core::LocalKeyState with_read(const core::LocalKeyState& held) const;
  bool prefers_delta() const;

  core::LocalKeyState snapshot_;
  const State read_;
  const types::Resolve resolve_;
  const bool is_hint_;
  const bool crosses_wan_;
  std::optional<Keyspace> keyspace_;
  types::StagingContext staging_;
  types::StagedKey base_;
  types::StagedKey savepoint_;
  types::StagedKey key_;
  Outcome outcome_;
  types::StagedEffect effect_;
};

}  // namespace kindred::coordinator
