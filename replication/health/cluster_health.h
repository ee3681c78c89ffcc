#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/health/availability.h"
#include "replication/health/memory_pressure.h"
#include "replication/health/report.h"
#include "replication/survey/surveys.h"

namespace kindred::health {

/// The work that a drained node has yet to pass to other nodes.
struct Handover {
  uint64_t leaderships = 0;
  uint64_t hints = 0;
};

/// The services that this module needs from its node. No method may invoke its callback before it
/// returns, and only refresh() may call into this module.
class HealthPorts {
 public:
  virtual ~HealthPorts() = default;

  /// Calls ClusterHealth::update() with the current view.
  virtual void refresh() = 0;
  /// Calls Shard::yield() on every shard.
  virtual void yield(bool yields) = 0;
  /// Calls Shard::set_departing() on every shard.
  virtual void set_departing(const std::vector<NodeId>& members) = 0;
  /// Calls Shard::set_refusing() on every shard.
  virtual void set_refusing(const std::vector<NodeId>& members) = 0;
  /// Calls Shard::catch_up() on every shard, and `done` when all have finished.
  virtual void catch_up(std::function<void()> done) = 0;
};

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

  /// The references must outlive this object.
  ClusterHealth(HealthPorts& ports, survey::Surveys& surveys) : ports_(ports), surveys_(surveys) {}

  /// Replaces the local view, whose `cluster` must not be null. Call it before receive(), survey()
  /// and tick().
  void update(LocalView view, uint64_t now_us);
  /// Sets this node's memory pressure. Call it frequently while that is not kNone, because each
  /// announcement of it lasts only a second.
  void set_memory_pressure(MemoryPressure pressure, uint64_t now_us);
  /// Returns this node's encoded report and memory pressure. It is the body of every request and
  /// answer on the topics kCondition and kHealth.
  std::string condition() const;
  /// Records the condition() of a peer.
  void receive(NodeId from, std::string_view bytes, uint64_t now_us);
  /// Asks every live member for a new report, and calls `done` once all have answered, or at the
  /// deadline. No query is sent before `start_us`.
  void survey(uint64_t deadline_us, SurveyDone done, uint64_t start_us = 0);
  /// Returns the least time between repeated queries to all members. It grows with the cluster, so
  /// that a node's message rate does not.
  uint64_t query_pause_us() const;
  /// Call it after every other input, and at least twice a second.
  void tick(uint64_t now_us);

  const LocalView& local() const { return local_; }
  /// Returns the last known condition of each live member.
  const Reports& reports() const { return reports_; }
  const std::vector<PartitionIndex>& unavailable_partitions() const { return unavailable_; }
  bool serves_any_key() const { return serves_any_key_; }
  /// See Availability::has_all_writes().
  bool has_all_writes() const { return has_all_writes_; }
  /// Returns true if some partition has its quorums only thanks to members that use their disk
  /// reserve. Commands that add data must then be refused.
  bool are_disks_full() const { return are_disks_full_; }
  /// Returns true if a quorum is missing because such members refuse writes.
  bool needs_full_members() const { return needs_full_members_; }
  /// Returns true if the member is drained or stopping.
  bool is_departing(NodeId member) const;
  /// Returns the highest memory pressure of any live peer. A replica never refuses replicated
  /// writes, so the nodes that clients are connected to must hold them back.
  MemoryPressure peer_memory_pressure(uint64_t now_us) const;

 private:
  struct Problem {
    Report report;
    uint64_t expires_us = 0;
  };
  struct Pressure {
    MemoryPressure level = MemoryPressure::kNone;
    uint64_t expires_us = 0;
  };

  void recompute();
  void announce(uint64_t now_us);

  HealthPorts& ports_;
  survey::Surveys& surveys_;
  LocalView local_;
  MemoryPressure memory_ = MemoryPressure::kNone;
  std::map<NodeId, Problem> problems_;    // The latest reports of the peers that are not healthy.
  std::map<NodeId, Pressure> pressures_;  // The peers that are over `maxmemory`.
  uint64_t announced_us_ = 0;

  // These are derived from `local_` and `problems_`.
  Reports reports_;
  std::vector<PartitionIndex> unavailable_;
  std::vector<NodeId> departing_;
  std::vector<NodeId> refusing_;
  bool serves_any_key_ = false;
  bool has_all_writes_ = false;
  bool are_disks_full_ = false;
  bool needs_full_members_ = false;
};

}  // namespace kindred::health
