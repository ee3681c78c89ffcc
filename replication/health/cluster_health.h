#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "replication/health/availability.h"
#include "replication/health/ports.h"

namespace kindred::health {

/// What a node can observe without asking its peers.
struct LocalView {
  std::shared_ptr<const membership::ClusterConfig> cluster = nullptr;
  NodeId self = 0;
  core::QuorumDefaults quorum = {};
  Report report = {};

  friend bool operator==(const LocalView&, const LocalView&) = default;
};

/// Exchanges reports with the other members, and tracks which partitions are available. A healthy
/// member sends nothing unless it is asked. Times are monotonic microseconds. The class is not
/// thread-safe.
class ClusterHealth {
 public:
  /// Receives the reports of the members that answered, including this node.
  using SurveyDone = std::function<void(const Reports& reports, uint64_t now_us)>;

  /// `id_seed` must be random, so that replies to an earlier process are ignored.
  ClusterHealth(HealthPorts& ports, uint64_t id_seed) : ports_(ports), last_id_(id_seed) {}

  /// Replaces the local view, whose `cluster` must not be null. Call it before the next four
  /// methods.
  void update(LocalView view, uint64_t now_us);
  /// Records a peer's report. For a query, the caller must then call update() and answer().
  void receive(NodeId from, const HealthMessage& message, uint64_t now_us);
  void answer(NodeId to, uint64_t id);
  /// Asks every live member for a new report. tick() calls `done` once all have answered, or at the
  /// deadline. No query is sent before `start_us`.
  void survey(uint64_t deadline_us, SurveyDone done, uint64_t start_us = 0);
  /// Returns the least time between repeated queries to all members. It grows with the cluster, so
  /// that a node's message rate does not.
  uint64_t query_pause_us() const;
  /// Call it after every other input, and at least twice a second.
  void tick(uint64_t now_us);

  bool is_surveying() const { return !surveys_.empty(); }
  const LocalView& local() const { return local_; }
  /// Returns the last known condition of each live member.
  const Reports& reports() const { return reports_; }
  const std::vector<PartitionIndex>& unavailable_partitions() const { return unavailable_; }
  bool serves_any_key() const { return serves_any_key_; }
  /// Returns true if the member is drained or stopping.
  bool is_departing(NodeId member) const;

 private:
  struct Problem {
    Report report;
    uint64_t expires_us = 0;
  };
  struct Survey {
    uint64_t deadline_us = 0;
    SurveyDone done;
    uint64_t resend_us = 0;
    Reports replies = {};
  };

  void recompute();
  void announce(uint64_t now_us);
  [[nodiscard]] bool advance(uint64_t id, Survey& survey, uint64_t now_us);

  HealthPorts& ports_;
  LocalView local_;
  std::map<NodeId, Problem> problems_;  // The latest reports of the peers that are not healthy.
  std::map<uint64_t, Survey> surveys_;
  uint64_t last_id_;
  uint64_t announced_us_ = 0;

  // These are derived from `local_` and `problems_`.
  Reports reports_;
  std::vector<PartitionIndex> unavailable_;
  std::vector<NodeId> departing_;
  bool serves_any_key_ = false;
};

}  // namespace kindred::health
