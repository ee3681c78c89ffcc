#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/requests.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Runs a WAIT for all earlier writes of a partition (op_flag::kWholePartition). A first round of
/// anti-entropy exchanges gathers the writes on this node. Each replica that completes a further
/// exchange then holds them all, and is added to the request's acknowledgements.
class PartitionWaits {
 public:
  using Exchange =
      std::function<void(uint16_t partition, NodeId peer, Now now, std::function<void(bool ok)>)>;

  PartitionWaits(core::ShardCore& core, Requests& requests, Quorums& quorums, Exchange exchange)
      : core_(core), requests_(requests), quorums_(quorums), exchange_(std::move(exchange)) {}

  static bool handles(const CoordinatedOp& op) {
    return op.kind == OpKind::kWaitForReplicas && (op.flags & op_flag::kWholePartition) != 0;
  }
  void begin(CoordinatedOp& op, Now now);
  /// Handles the request's timer. Returns true if the count is final.
  [[nodiscard]] bool advance(CoordinatedOp& op, Now now);

  /// Returns false if the reply belongs to another kind of request.
  [[nodiscard]] bool on_reply(NodeId from, const FetchReply& reply);

 private:
  void start_round(CoordinatedOp& op, Now now);
  void on_exchanged(uint64_t id, NodeId peer, bool ok);
  bool has_gathered_all(const CoordinatedOp& op);
  void count(CoordinatedOp& op, NodeId replica) const;
  void wake_at(CoordinatedOp& op, uint64_t at_us);

  core::ShardCore& core_;
  Requests& requests_;
  Quorums& quorums_;
  const Exchange exchange_;
};

}  // namespace kindred::coordinator
