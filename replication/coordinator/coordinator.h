#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>

#include "replication/coordinator/parts.h"

namespace kindred::coordinator {

/// Coordinates client requests across the replicas of their keys (Dynamo paper, section 4.5). It
/// routes each request and hands it to the component for its kind (docs/design/requests.md).
class Coordinator {
 public:
  Coordinator(core::ShardCore& core, replica::Replica& replica, replica::KeySync& key_sync,
              atomic::Leadership& leadership, atomic::ExchangePartition exchange)
      : core_(core), parts_(core, replica, key_sync, leadership, std::move(exchange)) {}
  Coordinator(const Coordinator&) = delete;
  Coordinator& operator=(const Coordinator&) = delete;

  void submit(const Origin& origin, const Operation& operation, Now now);
  void set_internal_client(InternalClient client) {
    parts_.requests.set_internal_client(std::move(client));
  }
  void on_ack(NodeId from, const ReplicateAck& ack, Now now) {
    parts_.writes.on_ack(from, ack, now);
  }
  void on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
    if (!parts_.waits.on_reply(from, reply, now)) {
      parts_.reads.on_reply(from, reply, now);
    }
  }
  void on_forward_reply(NodeId from, const ForwardReply& reply, Now now) {
    parts_.router.on_reply(from, reply, now);
  }
  void on_stored(uint64_t id, bool ok, Now now) { parts_.writes.on_stored(id, ok, now); }
  /// A leader may be available again, so queued leaderless writes are routed again.
  void on_peer_up(Now now) { parts_.leaderless.route_again(now); }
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
    const bool any_routed = parts_.router.route_woken(now);
    return parts_.leaderless.run(now) || any_routed;
  }
  void tick(Now now);
  bool idle() const { return parts_.requests.size() == 0; }
  size_t in_flight() const { return parts_.requests.size(); }
  const WriteHints& write_hints() const { return parts_.hints; }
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

  void refuse(const Origin& origin, OutcomeCode code, uint8_t needed = 0, uint8_t seen = 0);
  QuorumScope scope_of(const Origin& origin, const Operation& operation) const;
  void on_due(uint64_t id, Now now);
  void on_timer(CoordinatedOp& op, bool is_due, Now now);

  core::ShardCore& core_;
  Parts parts_;
  uint64_t grouping_ = 0;  // The LogGroups::epoch as of the last on_new_cluster().
};

}  // namespace kindred::coordinator
