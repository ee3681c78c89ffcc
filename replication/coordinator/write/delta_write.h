#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/prepared_write.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::coordinator {

/// Computes a batch of leaderless writes on a snapshot of a paged collection. It owns its inputs,
/// so compute() can run as PageWork. All other methods belong to the shard's thread.
class DeltaWrite {
 public:
  struct Result {
    std::vector<Outcome> outcomes;  // One for each of the first requests().
    Dot dot;                        // The id of the last write, or zero if nothing changed.
    State change;                   // The delta or full state to send to the other nodes.
    std::optional<core::PreparedWrite> write;  // Set unless `dot` is zero.
  };

  /// Starts a batch with `op`, whose quorum read has finished. The collection `stored` must be able
  /// to merge the result of that read. New versions get ids above `above`, with the same actor.
  DeltaWrite(core::ShardCore& core, const CoordinatedOp& op, core::SharedCollection stored,
             const Dot& above, Now now);

  void add(const CoordinatedOp& op);
  /// Returns the ids of the batch's requests.
  const std::vector<uint64_t>& requests() const { return requests_; }

  /// May throw pages::PageFault, and can then be called again.
  void compute();
  Result& result() { return result_; }
  /// Returns whether the result may be stored over `held` by a replica with this writer id.
  bool applies_to(const core::LocalKeyState& held, ActorId actor) const;

 private:
  const core::SharedCollection stored_;
  const State read_;
  const types::Resolve resolve_;
  const core::PreparedWrite::Context write_context_;
  std::optional<Keyspace> keyspace_;
  types::StagingContext staging_;
  std::vector<uint64_t> requests_;
  std::deque<OwnedOperation> operations_;
  Result result_;
};

}  // namespace kindred::coordinator
