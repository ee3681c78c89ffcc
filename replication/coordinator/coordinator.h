#pragma once

#include <cstddef>
#include <cstdint>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/local_state_loader.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/read/reads.h"
#include "replication/coordinator/request_router.h"
#include "replication/coordinator/requests.h"
#include "replication/coordinator/write/leaderless_writes.h"
#include "replication/coordinator/write/writes.h"
#include "replication/core/shard_core.h"
#include "replication/replica/replica.h"

namespace kindred::coordinator {

/// Coordinates client requests across the replicas of their keys (Dynamo paper, section 4.5). It
/// routes each request and hands it to the component for its kind (docs/design/requests.md).
class Coordinator : private RequestRunner {
 public:
  Coordinator(core::ShardCore& core, replica::Replica& replica, core::KeyLoads& loads,
              replica::KeySync& key_sync, atomic::Leadership& leadership,
              PartitionWaits::Exchange exchange);
  Coordinator(const Coordinator&) = delete;
  Coordinator& operator=(const Coordinator&) = delete;

  void submit(const Origin& origin, const Operation& operation, Now now);
  void set_internal_client(InternalClient client) {
    requests_.set_internal_client(std::move(client));
  }
  void on_ack(NodeId from, const ReplicateAck& ack, Now now) { writes_.on_ack(from, ack, now); }
  void on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
    if (!partition_waits_.on_reply(from, reply)) {
      reads_.on_reply(from, reply, now);
    }
  }
  void on_forward_reply(NodeId from, const ForwardReply& reply, Now now) {
    request_router_.on_reply(from, reply, now);
  }
  void on_stored(uint64_t id, bool ok, Now now) { writes_.on_stored(id, ok, now); }
  /// A leader may be available again, so queued leaderless writes are routed again.
  void on_peer_up(Now now) { leaderless_writes_.queues().route_again(now); }
  void on_peer_down(NodeId peer, Now now);
  /// Called after a cluster configuration change. Restarts the requests on the partitions that it
  /// affects.
  void on_new_cluster(Now now);
  /// Recomputes each request's partition after partitions were split. Call it before
  /// on_new_cluster().
  void on_new_partitions();
  /// Starts the pipelined and queued requests that no longer need to wait for others. Returns true
  /// if there were any.
  bool begin_woken(Now now) {
    const bool any_routed = request_router_.route_woken(now);
    return leaderless_writes_.run(now) || any_routed;
  }
  void tick(Now now);
  bool idle() const { return requests_.size() == 0 && leaderless_writes_.idle(); }
  size_t in_flight() const { return requests_.size(); }
  const WriteHints& write_hints() const { return writes_.hints(); }
  /// Returns the origin of the request with this id, or null if the request has ended. The pointer
  /// is valid until the next call into the shard.
  const Origin* origin_of(uint64_t id);
  /// Returns true if a locally stored write in the partition may still have to be resent.
  bool is_writing(uint16_t partition) const;
  /// Returns true if the predicate holds for the first key of any request that this node has sent
  /// to a leader.
  bool any_modified_key(const std::function<bool(const KeyRef&)>& holds) const;

 private:
  using Stage = CoordinatedOp::Stage;

  void run(CoordinatedOp& op, const Operation& operation, Now now) override;
  void answer_read(CoordinatedOp& op, Now now) override { reads_.complete(op, now); }
  void write_over_read(CoordinatedOp& op, Now now) override;
  void refuse(const Origin& origin, OutcomeCode code, uint8_t needed = 0, uint8_t seen = 0);
  QuorumScope scope_of(const Origin& origin, const Operation& operation) const;
  bool waits_for_log(const CoordinatedOp& op, const Operation& operation) const;
  void wait_for_log(CoordinatedOp& op, const core::GroupLogs::Pending& entries, Now arrival);
  void on_log_undecided(CoordinatedOp& op, Now now);
  void begin(CoordinatedOp& op, const Operation& operation, Now now);
  void route_returned(CoordinatedOp& op, Now now);
  void begin_set(CoordinatedOp& op, const Operation& operation, Now now);
  void adopt_epoch(CoordinatedOp& op, Now now);
  void fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen, Now now);
  uint64_t busy_deadline_us(const CoordinatedOp& op) const;
  void on_due(uint64_t id, Now now);
  void on_wait(CoordinatedOp& op, Now now);

  core::ShardCore& core_;
  Requests requests_;
  Quorums quorums_;
  LeaderRequests leader_;
  RequestRouter request_router_;
  LocalStateLoader own_;
  Reads reads_;
  PartitionWaits partition_waits_;
  Writes writes_;
  LeaderlessWrites leaderless_writes_;
  uint64_t grouping_ = 0;  // The LogGroups::epoch as of the last on_new_cluster().
};

}  // namespace kindred::coordinator
