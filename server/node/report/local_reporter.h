#pragma once

#include <string>
#include <string_view>

#include "server/node/cluster/health_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/backups.h"
#include "server/node/report/activity_sampler.h"

namespace kindred::node {

/// Gives this node's answers to the surveys of ClusterReporter. Use it on the main thread.
class LocalReporter {
 public:
  struct Sources {
    std::string version;
    uint64_t started_us;
    const membership::Membership& membership;
    const HealthHost& health;
    const Backups& backups;
    PeerChannel& channel;
  };

  LocalReporter(const NodeContext& context, const Sources& sources);

  /// Starts recording the history. The workers must exist.
  void start() { sampler_.start(); }

 private:
  void answer_status(std::string_view request, const survey::Respond& respond);
  void answer_history(std::string_view request, const survey::Respond& respond);
  void answer_slow_log(std::string_view request, const survey::Respond& respond);
  void answer_colocation(std::string_view request, const survey::Respond& respond);
  void answer_load(std::string_view request, const survey::Respond& respond);
  void answer_key_count(std::string_view request, const survey::Respond& respond);
  /// Returns the part of the report that needs no help from the workers.
  report::NodeReport describe_node(const core::SiteBacklogs& backlogs = {}) const;
  int64_t clock_offset_ms() const;

  const NodeContext& context_;
  const Sources sources_;
  const uint64_t memory_limit_bytes_;
  ActivitySampler sampler_{context_};
};

}  // namespace kindred::node
