#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "replication/core/shard_metrics.h"
#include "replication/health/report.h"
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
  std::string error = {};  // Why a backup has failed since the last successful one, or empty.

  static void fields(auto& io, auto& self) {
    io(self.success_ms, self.interval_s, self.is_running, self.error);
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

  static void fields(auto& io, auto& self) {
    io(self.condition, self.is_joining, self.version, self.uptime_s, self.clock_offset_ms);
    io(self.keys, self.unique_keys, self.unique_keys_with_siblings, self.in_doubt_transactions,
       self.led_partitions);
    io(self.data_bytes, self.disk_free_bytes, self.disk_total_bytes, self.memory_bytes,
       self.memory_limit_bytes, self.clients, self.clients_max);
    io(self.scrub, self.damage_repairs);
    io(self.load, self.hints, self.transfer, self.waiting, self.backup, self.sites, self.cache);
  }
};

}  // namespace kindred::report
