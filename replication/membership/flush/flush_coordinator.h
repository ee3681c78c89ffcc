#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "replication/membership/changes/change_queue.h"
#include "replication/membership/changes/key_edits.h"
#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/consensus/voter_census.h"
#include "replication/membership/gossip/liveness.h"
#include "replication/membership/local_member.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// Runs FLUSHALL, FLUSHDB and SWAPDB behind a barrier that stops all log groups, and takes part in
/// those of other members (docs/design/membership.md). This class is not thread-safe.
class FlushCoordinator {
 public:
  using SubmitChange = std::function<void(PendingConfigChange, LocalTime)>;

  /// A flush is refused if the members' clocks differ by more than this, because its timestamp
  /// would lie far in the future for some member.
  static constexpr uint64_t kClockSkewMsMax = 24ULL * 3600 * 1000;

  /// The references must outlive this object.
  FlushCoordinator(LocalMember self, const Liveness& liveness, const VoterCensus& census,
                   const ClusterClock& clock, MembershipPorts& ports, uint32_t timeout_ms,
                   SubmitChange submit);

  /// Starts or queues a change on a member. MembershipPorts::flush_done() reports the outcome.
  void begin(FlushToken token, const DatabaseChange& change, LocalTime now);
  /// The caller must check that the sender of these messages is a member.
  void receive(const Address& from, const StampQuery& query);
  void receive(const StampAnswer& answer, LocalTime now);
  /// Receives the result of MembershipPorts::collect_stamp().
  void stamp_collected(StampToken token, Stamp highest, LocalTime now);

  void config_installed(LocalTime now);
  void member_down(NodeId member, LocalTime now);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  /// The phases of a change, in order. Three of them query all live members.
  enum class Phase : uint8_t {
    kChecking,    // A query shows that no member hangs, before any request has to wait for it.
    kQueued,      // Another member holds the barrier.
    kRaising,     // The barrier is being committed.
    kCollecting,  // A query collects the highest timestamp behind the barrier.
    kCommitting,  // The change is being committed, together with the end of the barrier.
    kConfirming,  // A query shows that all shards use the result.
  };
  struct Request {
    DatabaseChange change;
    std::vector<FlushToken> tokens;  // Flushes that wait for their turn together are merged.
  };
  struct Run {
    Request request;
    uint64_t deadline_us = 0;
    Phase phase = Phase::kChecking;
    bool is_committed = false;  // True once this phase's change is, until config_installed().
    bool may_be_applied = false;
    StampQuery query = {};
    std::set<NodeId> members = {};  // The receivers of `query`, including this node.
    std::set<NodeId> awaited = {};
    uint64_t resend_us = Liveness::kNever;  // When to repeat the query or, in kQueued, the change.
    Stamp highest = 0;
    uint64_t clock_least_ms = UINT64_MAX;
    uint64_t clock_most_ms = 0;
  };
  struct ReceivedQuery {
    Address from;  // An empty host means this node.
    StampQuery query;
  };
  static constexpr std::size_t kQueuedMax = 64;
  static constexpr std::size_t kPendingStampsMax = 1024;

  uint64_t deadline_after(LocalTime now) const;
  std::set<NodeId> live_members() const;
  void start_next(LocalTime now);
  void begin_query(Phase phase, LocalTime now);
  void send_query(LocalTime now);
  void end_query(LocalTime now);
  void submit(Phase phase, std::string (FlushCoordinator::*edit)(ClusterConfig*), LocalTime now);
  std::string raise_barrier(ClusterConfig* next);
  std::string apply_change(ClusterConfig* next);
  std::string timeout_error() const;
  void finish(std::string_view error, LocalTime now);
  void watch_barrier(LocalTime now);
  void lift_barrier(LocalTime now);

  LocalMember self_;
  const Liveness& liveness_;
  const VoterCensus& census_;
  const ClusterClock& clock_;
  MembershipPorts& ports_;
  uint64_t timeout_us_;
  SubmitChange submit_;
  std::deque<Request> queue_;
  std::optional<Run> run_;
  uint64_t finished_runs_ = 0;
  /// The installed barrier's version, and the time at which this node gives up on its owner.
  uint64_t barrier_epoch_ = 0;
  uint64_t lift_at_us_ = Liveness::kNever;
  StampToken last_stamp_token_ = 0;
  std::map<StampToken, ReceivedQuery> pending_stamps_;
  /// The latest query of each member that needs a configuration which this node lacks.
  std::map<NodeId, ReceivedQuery> early_queries_;
};

}  // namespace kindred::membership
