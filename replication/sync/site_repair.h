#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "replication/sync/partition_sync.h"

namespace kindred::sync {

/// Schedules anti-entropy between sites, and tracks what each remote site may lack until an
/// exchange has shown that it has it. The replicas of a partition take turns, so that a difference
/// crosses the WAN once and then spreads within each site. See docs/design/datacenters.md.
class SiteRepair {
 public:
  /// Returns true if this node is still sending hints or large writes of a partition over the WAN.
  using IsSending = std::function<bool(uint16_t partition)>;

  SiteRepair(PartitionSync& transfers, IsSending is_sending)
      : sync_(transfers), core_(transfers.core()), is_sending_(std::move(is_sending)) {}

  /// Schedules the periodic comparisons that fall to this node in this cycle.
  void start_cycle();
  /// Schedules the repair of all partitions, because the previous process may have stopped before
  /// its writes had left the site.
  void on_startup(Now now);
  void on_liveness_changed(NodeId peer, Now now);
  /// Tells another replica whether it should postpone its exchange.
  void on_probe(NodeId from, const TreeFetch& probe);
  void tick(Now now);
  bool active() const {
    return !jobs_.empty() || postpones_until_us_ != 0 || !core_.missed_writes.empty() ||
           !to_spread_.empty() ||
           (core_.topology.sites().has_remote() && !core_.repaired_from.empty());
  }

  /// Returns the hints and the missed writes for each remote site.
  core::SiteBacklogs backlogs() const;
  bool has_missed_writes() const;

 private:
  struct Step {
    NodeId peer = 0;
    Reason reason = Reason::kProbe;
  };
  /// The comparison of one partition with one remote site.
  struct Job {
    /// If false, the comparison is only a periodic precaution, and is not retried.
    bool is_required = false;
    bool must_repeat = false;   // True if a reason for repair arose after the last step began.
    bool has_priority = false;  // True if the replicas after this one wait for it.
    bool is_running = false;    // True while a step runs. The job must then not be erased.
    bool is_done = false;
    core::SiteBacklog covered;  // The writes that were missed before the last step began.
    core::SiteBacklog later;
    std::vector<Step> steps;  // The remaining steps. The last is the exchange across the WAN.
    uint32_t failures = 0;
    uint64_t next_us = 0;
    uint64_t waits_until_us = 0;  // After this time, the job no longer waits for other transfers.
    uint64_t unreachable_ms = 0;  // The cluster time at which the site was found unreachable, or 0.
  };
  using JobId = std::pair<uint16_t, std::string>;  // The partition and the site's name.

  const std::string& site_of(NodeId node) const;
  std::vector<NodeId> live_replicas(uint16_t partition, const std::string& site) const;
  bool precedes(uint16_t partition, NodeId peer) const;
  void for_each_remote_replica(const std::function<void(uint16_t, NodeId)>& visit) const;
  void for_each_job(uint16_t partition, const std::function<void(const Job&)>& visit) const;
  Job& require(uint16_t partition, NodeId remote, Now now);
  void collect_missed_writes(Now now);
  void collect_repairs(Now now);
  void spread_repairs(Now now);
  bool is_obsolete(const JobId& id) const;
  void advance(const JobId& id, Job& job, Now now);
  void wait_for_site(uint16_t partition, Job& job, Now now);
  std::vector<Step> plan(uint16_t partition, const Job& job, NodeId remote) const;
  bool must_wait(uint16_t partition, const Job& job, Now now) const;
  void start_step(uint16_t partition, Job& job, Now now);
  void finish_step(Job& job, const SyncResult& result, Now now);
  void save_lag(uint16_t partition);
  void resume_postponed(Now now);

  PartitionSync& sync_;
  core::ShardCore& core_;
  const IsSending is_sending_;
  std::map<JobId, Job> jobs_;
  /// When to pass a repair from another site on, by partition and peer in this site.
  std::map<std::pair<uint16_t, NodeId>, uint64_t> to_spread_;
  size_t running_ = 0;
  uint64_t cycles_ = 0;
  uint64_t polled_us_ = 0;
  bool has_seen_outage_ = false;
  uint64_t site_returned_us_ = 0;
  uint64_t postpones_until_us_ = 0;  // The value is 0 if exchanges are not being postponed.
};

}  // namespace kindred::sync
