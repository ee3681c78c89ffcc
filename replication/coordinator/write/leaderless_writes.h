#pragma once

#include <cstdint>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Runs mergeable writes if their quorum scope is local or their partition has no leader: most
/// collection inserts, HDEL, SREM, DEL, EXPIRE and PERSIST. They are available whenever SET is, but
/// two sites or both sides of a network partition may report removing the same element. Commands
/// such as LPOP always need the leader, and so do increments unless counters merge. See
/// docs/design/requests.md.
class LeaderlessWrites {
 public:
  LeaderlessWrites(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  /// Queues the request. Only one write of a key runs at a time, and the requests that wait are
  /// combined into the next. CoordinatedOp::keep() must have been called.
  void begin(CoordinatedOp& op, Now now);
  /// Starts queued writes and resumes suspended transactions. Call it at the end of each event loop
  /// iteration. Returns true if there was progress.
  bool run(Now now);
  /// Applies the write after its quorum read has finished. The read may have been served from
  /// hints.
  void write_over_read(CoordinatedOp& op, Now now);
  /// Routes all waiting requests again. Call it when a leader may have become available, because
  /// new requests would go to the leader and overtake those queued here.
  void route_again(Now now);

 private:
  void start(CoordinatedOp& op, Now now);
  void on_loaded(CoordinatedOp& op, LoadStatus status, const core::LocalKeyState& held, Now now);
  void stage(CoordinatedOp& op, const core::LocalKeyState& held, Now now);
  void execute(CoordinatedOp& op, Now now);
  void refuse_waiters_if_busy(CoordinatedOp& op, Now now);
  bool may_commit(const CoordinatedOp& op, const core::LocalKeyState& held);
  void commit(CoordinatedOp& op, LoadStatus status, const core::LocalKeyState& held, Now now);
  void end_unchanged(CoordinatedOp& op, Now now);
  void store_packed(CoordinatedOp& op, const core::LocalKeyState& held, Now now);
  void store_update(CoordinatedOp& op, const core::LocalKeyState& held, Now now);
  void on_updated(CoordinatedOp& op, const core::Updated& updated, Now now);
  void seal(CoordinatedOp& op, Now now);

  core::ShardCore& core_;
  Parts& parts_;
  uint64_t last_queued_ = 0;
  std::vector<uint64_t> suspended_;  // The first requests of the batches that have yielded.
};

}  // namespace kindred::coordinator
