#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/base/result.h"
#include "replication/membership/gossip/swim.h"
#include "replication/shard/shard.h"
#include "server/config/config.h"
#include "server/metrics/gossip_count.h"
#include "server/metrics/peer_link_metrics.h"
#include "server/report/site_status.h"
#include "server/report/tls_status.h"
#include "server/session/diagnostics/stats.h"
#include "server/session/pubsub/pubsub.h"
#include "server/session/pubsub/tracking.h"

namespace kindred::metrics {

/// The memory and CPU usage of this process, and the machine's memory size.
struct ProcessMetrics {
  uint64_t used_bytes = 0;    // Allocated memory, as reported by the allocator.
  uint64_t active_bytes = 0;  // The size of the pages that contain allocations.
  uint64_t held_bytes = 0;    // Memory that the allocator has obtained from the system.
  uint64_t resident_bytes = 0;
  uint64_t resident_peak_bytes = 0;
  uint64_t machine_bytes = 0;
  uint64_t user_cpu_us = 0;
  uint64_t system_cpu_us = 0;
  uint64_t thread_user_cpu_us = 0;  // The CPU time of the calling thread.
  uint64_t thread_system_cpu_us = 0;
};

ProcessMetrics process_metrics();

/// Statistics about the live keys stored on this node.
struct KeyMetrics {
  uint64_t keys = 0;
  uint64_t expiring = 0;
  uint64_t time_left_ms = 0;  // The sum of the TTLs of all expiring keys.

  void add(const KeyMetrics& other) {
    keys += other.keys;
    expiring += other.expiring;
    time_left_ms += other.time_left_ms;
  }
};

/// One worker's metrics, collected on its thread.
struct WorkerMetrics {
  session::SessionStats sessions;
  core::ShardMetrics shard;
  core::ScrubStatus scrub;
  entropy::BudgetMetrics background;
  core::HintCounts hint_counts;
  uint64_t hints_pending = 0;
  core::SiteBacklogs site_backlogs;
  uint64_t clients = 0;
  uint64_t waiting_clients = 0;  // Clients blocked on keys, for example in BLPOP.
  uint64_t pubsub_clients = 0;
  uint64_t watching_clients = 0;
  uint64_t operations_in_flight = 0;
  std::array<KeyMetrics, kDatabases> databases{};  // Indexed by database number.
  uint64_t expired_keys = 0;
  uint64_t live_bytes = 0;
  uint64_t stored_bytes = 0;
  uint64_t lua_bytes = 0;
  uint64_t input_bytes_max = 0;  // The largest current input buffer of any client.
  uint64_t output_bytes_max = 0;
  session::Tracking::Metrics tracking;
  core::LiveCount::SiblingHistogram by_siblings{};
  core::LiveCount::SiblingHistogram by_clock{};
  /// The actor ID (the writer identity used in version vectors) of this worker's first partition
  /// replica.
  ActorId actor = 0;
  uint64_t filling_copies = 0;
  uint64_t whole_copies = 0;
  uint64_t uncounted_replicas = 0;
  uint64_t tree_bytes = 0;
  uint64_t failed_writes = 0;
  kindred::pages::PageMetrics pages;
  uint64_t reclaimed_collections = 0;
  plugins::EngineStats engine;
  /// The hashes of the subscribed channels and patterns, indexed by SubscriptionKind. They let
  /// the node count a channel once even if several workers have subscribers to it.
  std::array<std::vector<uint64_t>, static_cast<size_t>(session::SubscriptionKind::kCount)>
      subscriptions;

  /// Returns the member of type `Part`, or the object itself.
  template <typename Part>
  const Part& part() const {
    return std::get<const Part&>(
        std::tie(*this, sessions, shard, background, hint_counts, tracking, pages, engine));
  }
};

/// Statistics about SAVE and BGSAVE.
struct SaveMetrics {
  uint64_t begun_us = 0;     // The start time of the running save, or 0 if none is running.
  uint64_t last_save_s = 0;  // The Unix time of the last save, or of startup if there was none.
  /// The duration of the last save in seconds. It is valid only if `count` > 0 or `last_failed` is
  /// set.
  uint64_t last_duration_s = 0;
  uint64_t count = 0;  // The number of successful saves.
  bool last_failed = false;
};

/// The state of RING BACKUP and scheduled backups.
struct BackupMetrics {
  bool is_running = false;
  uint64_t last_success_s = 0;      // The Unix time of the cluster's last backup, or 0 for none.
  int64_t last_success_age_s = -1;  // -1 if there has been no backup.
  uint64_t failures = 0;            // The failed backups that this node began.
  uint64_t last_pause_ms = 0;
  uint64_t last_added_bytes = 0;
};

/// A snapshot of the node's metrics, as reported by INFO.
struct NodeMetrics {
  /// These combine a field of WorkerMetrics, or of one of its parts, over all workers.
  template <typename Part>
  uint64_t sum(uint64_t Part::*field) const {
    uint64_t total = 0;
    for (const WorkerMetrics& worker : workers) {
      total += worker.part<Part>().*field;
    }
    return total;
  }
  template <typename Part>
  uint64_t highest(uint64_t Part::*field) const {
    uint64_t found = 0;
    for (const WorkerMetrics& worker : workers) {
      found = std::max(found, worker.part<Part>().*field);
    }
    return found;
  }
  template <typename Part, typename Array>
  Array sum_each(Array Part::*field) const {
    Array totals{};
    for (const WorkerMetrics& worker : workers) {
      std::ranges::transform(totals, worker.part<Part>().*field, totals.begin(), std::plus());
    }
    return totals;
  }

  std::shared_ptr<const kindred::config::Config> config;
  std::vector<WorkerMetrics> workers;
  PeerLinkMetrics links;
  std::vector<report::SiteStatus> sites;  // The node's own data centre comes first.
  GossipCount gossip;
  membership::SwimMetrics swim;
  std::string version;
  std::string node_name;
  std::string reap_held_up_by;  // The name of a member that is blocking tombstone cleanup, if any.
  std::string durability;
  uint64_t node_id = 0;
  uint64_t cluster_id = 0;
  uint64_t ring_epoch = 0;
  uint64_t protocol_version = 0;  // The cluster's version, or 0 without a cluster.
  uint64_t ring_hash = 0;
  uint64_t members_up = 0;
  uint64_t members_down = 0;
  uint64_t partitions_unavailable = 0;
  Result<> readiness;  // What /readyz reports.
  int64_t clock_offset_ms = 0;
  uint64_t clock_error_ms = 0;
  uint64_t membership_rejected = 0;
  uint64_t uptime_s = 0;
  uint64_t startup_bytes = 0;  // The memory in use before the first client connected.
  uint64_t scripts = 0;        // The number of cached scripts.
  uint64_t functions = 0;
  uint64_t libraries = 0;     // The number of function libraries.
  uint64_t client_bytes = 0;  // The total size of all client buffers.
  uint64_t storage_queue_bytes = 0;
  uint64_t shed_writes = 0;
  uint64_t rejected_connections = 0;
  uint64_t inventory_damaged = 0;
  bool loading = false;
  StorageFault storage_fault = StorageFault::kNone;
  std::string storage_error;  // The storage engine's error message.
  uint64_t disk_free_bytes = 0;
  uint64_t disk_reserve_bytes = 0;
  uint64_t disk_total_bytes = 0;
  SaveMetrics saves;
  BackupMetrics backups;
  report::TlsStatus tls;
  uint64_t save_elapsed_s = 0;  // The elapsed time of the running save.
};

/// Returns the INFO text for `names`, which holds section names, "all", "default" or
/// "everything". An empty list selects the default sections.
/// Source: the INFO page of Redis's command reference.
std::string info_text(const NodeMetrics& metrics, const std::vector<std::string>& names);
/// Formats all metrics in the Prometheus text format 0.0.4.
std::string metrics_text(const NodeMetrics& metrics);

}  // namespace kindred::metrics
