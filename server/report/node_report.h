#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "replication/core/shard_metrics.h"
#include "replication/health/report.h"
#include "replication/membership/cluster.h"
#include "server/report/site_status.h"
#include "server/report/traffic.h"

namespace kindred::report {

/// The hints that a node holds for one other node.
struct HeldHints {
  NodeId target = 0;
  uint64_t count = 0;
  uint64_t bytes = 0;
  uint64_t oldest_ms = 0;  // The age of the oldest hint.

  static void fields(auto& io, auto& self) {
    io(self.target, self.count, self.bytes, self.oldest_ms);
  }
};

/// How far a node has got with the replicas that it must copy.
struct TransferProgress {
  uint32_t done = 0;
  uint32_t pending = 0;
  uint64_t bytes = 0;
  uint64_t bytes_per_s = 0;
  uint64_t eta_s = 0;    // The estimated time left, or 0 if there is no estimate.
  uint64_t idle_ms = 0;  // The time since the node last saw progress, or 0 if there is no work.

  static void fields(auto& io, auto& self) {
    io(self.done, self.pending, self.bytes, self.bytes_per_s, self.eta_s, self.idle_ms);
  }
};

/// A node that has contacted a member and waits to be admitted.
struct WaitingNode {
  std::string name;
  std::string peer_address;
  std::string zone;
  std::string datacenter = {};

  static void fields(auto& io, auto& self) {
    io(self.name, self.peer_address, self.zone, self.datacenter);
  }
};

struct BackupState {
  uint64_t success_ms = 0;  // The Unix time of the cluster's last backup, or 0 for none.
  uint32_t interval_s = 0;  // The value is 0 if backups are not scheduled.
  bool is_running = false;
  std::string error = {};   // Why a backup has failed since the last successful one, or empty.
  uint64_t partial_ms = 0;  // Like `success_ms`, for a backup that may lack acknowledged writes.

  static void fields(auto& io, auto& self) {
    io(self.success_ms, self.interval_s, self.is_running, self.error, self.partial_ms);
  }
};

/// The load of a node during the last few seconds.
struct RecentLoad {
  Traffic traffic;
  uint64_t cpu_us = 0;
  uint64_t duration_ms = 0;

  /// Converts a count to a rate. It rounds up, so that rare events remain visible.
  uint64_t per_second(uint64_t count) const {
    return duration_ms == 0 ? 0 : (count * 1000 + duration_ms - 1) / duration_ms;
  }

  static void fields(auto& io, auto& self) { io(self.traffic, self.cpu_us, self.duration_ms); }
};

/// The condition of a node that has a `maxmemory` limit.
struct CacheState {
  uint64_t live_bytes = 0;
  uint64_t maxmemory = 0;
  bool evicts = false;
  bool is_full = false;

  static void fields(auto& io, auto& self) {
    io(self.live_bytes, self.maxmemory, self.evicts, self.is_full);
  }
};

/// One node's contribution to RING REPORT.
struct NodeReport {
  health::Report condition;
  bool is_joining = false;
  std::string version;
  uint64_t uptime_s = 0;
  int64_t clock_offset_ms = 0;  // The cluster time minus the machine's time.

  uint64_t keys = 0;
  /// The next two fields cover only the partitions for which this node is the first live replica,
  /// so that their sums count each key once.
  uint64_t unique_keys = 0;
  uint64_t unique_keys_with_siblings = 0;
  uint64_t in_doubt_transactions = 0;
  std::vector<uint16_t> led_partitions;

  uint64_t data_bytes = 0;
  uint64_t disk_free_bytes = 0;
  uint64_t disk_total_bytes = 0;  // The value is 0 if the file system could not be queried.
  bool is_disk_full = false;
  bool are_disks_full = false;  // See ClusterHealth::are_disks_full().
  uint64_t disk_reserve_bytes = 0;
  uint64_t memory_bytes = 0;
  uint64_t memory_limit_bytes = 0;
  uint64_t clients = 0;
  uint64_t clients_max = 0;

  core::ScrubStatus scrub;
  uint64_t damage_repairs = 0;

  RecentLoad load;
  std::vector<HeldHints> hints;
  TransferProgress transfer;
  std::vector<WaitingNode> waiting;
  BackupState backup;
  std::vector<SiteStatus> sites;
  std::optional<CacheState> cache;  // It is present if `maxmemory` is set.

  std::map<std::string, std::string> settings;  // The directives on which all nodes should agree.
  std::vector<std::string> resolvers;           // The names of its conflict resolvers, sorted.

  static void fields(auto& io, auto& self) {
    io(self.condition, self.is_joining, self.version, self.uptime_s, self.clock_offset_ms);
    io(self.keys, self.unique_keys, self.unique_keys_with_siblings, self.in_doubt_transactions,
       self.led_partitions);
    io(self.data_bytes, self.disk_free_bytes, self.disk_total_bytes, self.memory_bytes,
       self.memory_limit_bytes, self.clients, self.clients_max);
    io(self.scrub, self.damage_repairs);
    io(self.load, self.hints, self.transfer, self.waiting, self.backup, self.sites, self.cache);
    io(self.is_disk_full, self.are_disks_full, self.disk_reserve_bytes, self.settings,
       self.resolvers);
  }
};

/// Returns true while partitions move or a member is leaving.
bool is_ring_changing(const membership::ClusterConfig& cluster);

/// Returns the nodes that gain a replica through `move`.
std::vector<NodeId> receivers_of(const membership::ClusterConfig& cluster,
                                 const membership::Move& move);

/// Measures the progress of the replicas that this node copies. The cluster configuration forgets
/// finished moves, so the meter remembers them until the whole change has ended. It is not
/// thread-safe.
class TransferMeter {
 public:
  struct Sample {
    std::vector<uint16_t> pending = {};  // The distinct partitions that the node has yet to copy.
    uint64_t received_bytes = 0;         // The total since the node started.
    uint64_t handoff_work = 0;  // A number that changes while the node hands data to other nodes.
  };

  /// Call this about once a second. `now_ms` is a monotonic time.
  void update(const membership::ClusterConfig& cluster, NodeId self, const Sample& sample,
              uint64_t now_ms);
  const TransferProgress& progress() const { return progress_; }

 private:
  struct Point {
    uint64_t time_ms = 0;
    uint32_t done = 0;
    uint64_t bytes = 0;
  };

  void estimate(const Point& now);

  TransferProgress progress_;
  std::set<uint16_t> partitions_;  // The partitions of the current change, finished or not.
  Point start_;                    // The last sample before the current change.
  std::deque<Point> recent_;       // The samples from which the rates are computed, oldest first.
  std::pair<uint64_t, uint64_t> work_;  // Two numbers of which a change means progress.
  uint64_t progress_ms_ = 0;
};

}  // namespace kindred::report
