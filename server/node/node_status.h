#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "replication/health/cluster_health.h"
#include "server/admin/pages.h"
#include "server/metrics/metrics.h"
#include "server/node/catalog_service.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/backups.h"
#include "server/node/disk/checkpoints.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/listeners.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Reports the node's state through INFO and the HTTP admin pages.
class NodeStatus {
 public:
  struct Sources {
    std::string version;
    uint64_t started_us;
    const MembershipHost& membership;
    const health::ClusterHealth& health;
    const StorageLifecycle& storage;
    const Checkpoints& checkpoints;
    const Backups& backups;
    const Listeners& listeners;
    const TlsRoster& tls;
    CatalogService& catalog;
    std::function<Result<>()> check_ready;
  };

  NodeStatus(const NodeContext& context, PeerChannel& channel, const Sources& sources)
      : context_(context), channel_(channel), sources_(sources) {}

  void render_page(admin::AdminPage page, const admin::Respond& respond);
  void report_info(worker::Requester requester, std::vector<std::string> sections);
  void record_startup_memory() { startup_bytes_ = metrics::process_metrics().used_bytes; }
  void add_damaged_records(uint64_t count) { inventory_damaged_ += count; }

 private:
  /// Adds to the reason why the node is not ready any setting that keeps it from its peers.
  Result<> readiness() const;
  std::string ring_status(const session::RingMetrics& sum) const;
  metrics::NodeMetrics snapshot(std::vector<metrics::WorkerMetrics> workers) const;

  const NodeContext& context_;
  PeerChannel& channel_;
  const Sources sources_;
  uint64_t startup_bytes_ = 0;
  uint64_t inventory_damaged_ = 0;  // The number of damaged records found at startup.
};

}  // namespace kindred::node
