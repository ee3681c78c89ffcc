#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <vector>

#include "replication/membership/changes/change_queue.h"
#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/consensus/voter_census.h"
#include "replication/membership/flush/flushes.h"
#include "replication/membership/gossip/liveness.h"
#include "replication/membership/local_member.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// Runs FLUSHALL and FLUSHDB across the cluster, and takes part in other members' flushes. A flush
/// collects the highest write timestamps, commits a configuration change, and then waits until the
/// live members have applied it.
class FlushCoordinator {
 public:
  using SubmitChange = std::function<void(PendingConfigChange, LocalTime)>;

  /// The references must outlive this object.
  FlushCoordinator(LocalMember self, const Liveness& liveness, const VoterCensus& census,
                   const ClusterClock& clock, MembershipPorts& ports, uint32_t timeout_ms,
                   SubmitChange submit);

  /// Starts a flush on a member. MembershipPorts::flush_done() reports the outcome.
  void begin(FlushToken token, DatabaseSet databases, bool has_local_quorums, LocalTime now);
  /// The caller must check that the sender of these messages is a member.
  void receive(const Address& from, const StampQuery& query);
  void receive(const StampAnswer& answer, LocalTime now);
  void receive(const Address& from, const Flush& flush);
  void receive(const FlushAck& ack);
  /// Receives the local shards' highest write timestamp (see MembershipPorts::collect_stamp()).
  void stamp_collected(StampToken token, Stamp highest, LocalTime now);

  void config_installed();
  void member_down(NodeId member, LocalTime now);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const { return flushes_.next_deadline_us(); }

 private:
  struct AwaitedFlush {
    Address from;
    FlushId id = 0;
    Stamp flush_stamp = 0;
  };
  struct PendingStamp {
    /// If true, the timestamp that the shards return is ignored. Their replies only prove that they
    /// have applied a FLUSHALL or FLUSHDB.
    bool is_barrier = false;
    Address from;  // The requester. An empty host means this node.
    FlushId flush_id = 0;
  };
  static constexpr std::size_t kPendingStampsMax = 1024;

  void collect_stamp(PendingStamp pending);
  uint64_t deadline_after(LocalTime now) const;
  void commit_flush(const Flushes::Collected& collected, LocalTime now);
  void flush_committed(FlushId id, Stamp flush_stamp, std::string_view error);
  void await_flush(const AwaitedFlush& awaited);
  void answer_collected(const PendingStamp& pending, Stamp highest, LocalTime now);

  LocalMember self_;
  const Liveness& liveness_;
  const VoterCensus& census_;
  const ClusterClock& clock_;
  MembershipPorts& ports_;
  uint64_t timeout_us_;
  SubmitChange submit_;
  Flushes flushes_;
  StampToken last_stamp_token_ = 0;
  std::map<StampToken, PendingStamp> pending_stamps_;
  std::vector<AwaitedFlush> awaited_flushes_;
};

}  // namespace kindred::membership
