#pragma once

#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include "replication/causal/clock.h"
#include "replication/core/completed_procedures.h"
#include "replication/core/hints/hint_store.h"
#include "replication/core/hints/site_backlog.h"
#include "replication/core/op_table.h"
#include "replication/core/peers.h"
#include "replication/core/replica_notifications.h"
#include "replication/core/site_relay.h"
#include "replication/core/store/key_loads.h"
#include "replication/core/store/key_store.h"
#include "replication/core/store/key_updates.h"
#include "replication/core/store/page_work.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/core/store/store_waits.h"
#include "replication/core/topology.h"
#include "replication/entropy/budget.h"

namespace kindred::core {

/// The delay before a retry when two nodes have different versions (epochs) of the cluster
/// configuration. It gives the outdated node time to fetch the new one.
inline constexpr uint64_t kEpochRetryUs = 10'000;

/// Holds the parts that a shard's components share.
struct ShardCore {
  /// If `large_ports` is null, large records are copied like any others.
  ShardCore(const ShardConfig& shard_config, NodeId self_id, ShardPorts& shard_ports,
            LargeRecordPorts* large_ports);
  ShardCore(const ShardCore&) = delete;
  ShardCore& operator=(const ShardCore&) = delete;

  void set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster);
  void set_config(const ShardConfig& fresh);
  /// Returns the current upper bound on the error of a node's cluster clock.
  uint64_t clock_error_ms() const {
    return std::max<uint64_t>(config.clock_error_ms, measured_clock_error_ms);
  }

  /// Returns a timestamp for a new write that exceeds both `above` and everything in `state`, or 0
  /// on overflow.
  [[nodiscard]] Stamp stamp(Now now, uint16_t partition, const State& state, Stamp above);

  ShardConfig config;
  const NodeId self;
  ShardPorts& ports;
  LargeRecordPorts& large;
  ShardMetrics metrics;

  HybridClock clock;
  uint64_t now_ms = 0;                   // The cluster time of the event being processed.
  uint64_t measured_clock_error_ms = 0;  // The latest value of ClusterClock::error_ms().
  /// False until the cluster clock is synchronised. The node coordinates no requests before then.
  bool knows_time = true;
  /// False while the cluster configuration lists another data directory for this node. Its replicas
  /// then take no part in their partitions, because that directory may still be in use.
  bool is_admitted = true;
  bool draining = false;  // True during shutdown, when new requests are refused.
  /// If true, this node coordinates only requests that no other replica can take.
  bool yields = false;

  Topology topology;
  Peers peers{topology, large};
  SiteRelay relay{config, topology, peers, ports, large};
  entropy::BackgroundBudget budget;

  CompletedProcedures completed_procedures;
  ReplicaNotifications notifications;
  ExpiryIndex expiries{config.expiry_bytes_max};
  FieldExpiryQueue field_expiries{config.expiry_bytes_max};

  /// The partitions' replicated logs. The pointer is set before the shard handles any event.
  GroupLogs* logs = nullptr;
  StorageHealth storage;
  KeyChanges key_changes;
  LocalReplicas replicas;
  RoundMarks round_marks;
  HintTracker hints;
  HintStore hint_store{*this};
  MissedWrites missed_writes;  // SiteRepair takes these over at the next tick.
  /// The partitions that a repair has changed, with its source. SiteRepair takes these over too.
  std::set<std::pair<uint16_t, NodeId>> repaired_from;
  KeyStore store;
  PageWork page_work{config, ports, large, store};
  ScannerReads scanner_reads;
  StoreWaits stores{config.shard_index};
  KeyLoads loads{*this};
  KeyUpdates updates{*this};
};

}  // namespace kindred::core
