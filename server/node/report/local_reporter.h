#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "replication/core/hints/site_backlog.h"
#include "replication/membership/membership.h"
#include "server/node/cluster/health_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/backups.h"
#include "server/report/node_report.h"
#include "server/report/site_status.h"
#include "server/report/traffic.h"

namespace kindred::node {

/// Describes each data centre, starting with this node's own. The result is empty if the node is
/// not a member. Call it on the main thread.
std::vector<report::SiteStatus> site_statuses(const membership::Membership& membership,
                                              PeerChannel& channel,
                                              const core::SiteBacklogs& backlogs, uint64_t now_ms);

/// Gives this node's answers to the surveys of ClusterReporter. For these, it also collects the
/// workers' traffic and transfer counters once a second, and keeps their history. Use it on the
/// main thread.
class LocalReporter {
 public:
  struct Sources {
    std::string version;
    uint64_t started_us;
    const membership::Membership& membership;
    const HealthHost& health;
    const Backups& backups;
    PeerChannel& channel;
    const StorageLifecycle& storage;
    const plugins::ResolverRegistry& resolvers;
  };

  LocalReporter(const NodeContext& context, const Sources& sources);

  /// Starts recording the history. The workers must exist.
  void start();

 private:
  struct WorkerSample {
    report::Traffic traffic;
    report::TransferMeter::Sample transfers;
  };

  void answer_status(std::string_view request, const survey::Respond& respond);
  void answer_history(std::string_view request, const survey::Respond& respond);
  void answer_events(std::string_view request, const survey::Respond& respond);
  void answer_slow_log(std::string_view request, const survey::Respond& respond);
  void answer_colocation(std::string_view request, const survey::Respond& respond);
  void answer_load(std::string_view request, const survey::Respond& respond);
  void answer_key_count(std::string_view request, const survey::Respond& respond);
  /// Returns the part of the report that needs no help from the workers.
  report::NodeReport describe_node(const core::SiteBacklogs& backlogs = {}) const;
  int64_t clock_offset_ms() const;
  void schedule();
  void sample();
  static WorkerSample take_sample(worker::Worker& worker);
  void record_load(const std::vector<WorkerSample>& parts);
  void record_transfers(const worker::ClusterView& view, const std::vector<WorkerSample>& parts);

  const NodeContext& context_;
  const Sources sources_;
  const uint64_t memory_limit_bytes_;
  report::TrafficHistory history_;
  report::TransferMeter transfers_;
  std::deque<report::RecentLoad> recent_;  // The last samples, oldest first.
  uint64_t sampled_us_ = 0;
  uint64_t sampled_cpu_us_ = 0;
  io::Timer timer_{context_.workers.main_loop(), [this] { sample(); }};
};

}  // namespace kindred::node
