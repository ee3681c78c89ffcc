#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/membership/changes/change_requests.h"
#include "replication/membership/changes/key_edits.h"
#include "replication/survey/surveys.h"

namespace kindred::membership {

/// Runs FLUSHALL, FLUSHDB and SWAPDB behind a barrier that stops all log groups, and takes part in
/// those of other members (docs/design/membership.md). This class is not thread-safe.
class FlushCoordinator {
 public:
  /// Receives the outcome, like a ChangeDone.
  using Done = std::function<void(const Result<>&)>;

  FlushCoordinator(LocalMember& self, const VoterCensus& census, ChangeRequests& changes);

  /// Starts or queues a change.
  void begin(const DatabaseChange& change, Done done, LocalTime now);
  /// The caller must check that the sender is a member.
  void receive(const SurveyMessage& carrier, LocalTime now);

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
    std::vector<Done> waiting;  // Flushes that wait for their turn together are merged.
  };
  struct Run {
    Request request;
    uint64_t deadline_us = 0;
    Phase phase = Phase::kChecking;
    bool is_committed = false;  // True once this phase's change is, until config_installed().
    bool may_be_applied = false;
    uint64_t retry_us = Liveness::kNever;  // In kQueued, when to try again to raise the barrier.
    uint64_t survey_id = 0;                // The open query, or 0.
    std::set<NodeId> members = {};         // The receivers of that query, including this node.
    bool needs_leaders = false;            // Whether they were told that some members are absent.
    std::optional<survey::Answers> answers = {};  // Set when the query ends, until end_query().
    Stamp highest = 0;
    uint64_t clock_least_ms = UINT64_MAX;
    uint64_t clock_most_ms = 0;
  };
  static constexpr std::size_t kQueuedMax = 64;

  std::set<NodeId> live_members() const;
  void start_next(LocalTime now);
  void begin_query(Phase phase, LocalTime now);
  void end_query(LocalTime now);
  void submit(Phase phase, Result<> (FlushCoordinator::*edit)(ClusterConfig*), LocalTime now);
  Result<> raise_barrier(ClusterConfig* next);
  Result<> apply_change(ClusterConfig* next);
  void time_out(const std::string& need, LocalTime now);
  void finish(const Result<>& result, LocalTime now);
  void send(std::span<const NodeId> nodes, const survey::Message& message);
  void answer(NodeId from, const survey::Request& request, const survey::Respond& respond);
  void watch_barrier(LocalTime now);
  void lift_barrier(LocalTime now);

  LocalMember& self_;
  const VoterCensus& census_;
  ChangeRequests& changes_;
  survey::Surveys surveys_;
  std::deque<Request> queue_;
  std::optional<Run> run_;
  uint64_t finished_runs_ = 0;
  /// The installed barrier's version, and the time at which this node gives up on its owner.
  uint64_t barrier_epoch_ = 0;
  uint64_t lift_at_us_ = Liveness::kNever;
  /// The latest query of each member that needs a configuration which this node lacks.
  std::map<NodeId, std::pair<survey::Request, survey::Respond>> early_queries_;
};

}  // namespace kindred::membership
