#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/peer/framing/large_frame.h"
#include "replication/eviction/memory_status.h"
#include "replication/membership/changes/move_progress.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/ports/ports.h"
#include "server/log/log.h"
#include "server/peers/large_value_throttle.h"
#include "server/peers/transfer_progress.h"
#include "server/session/service/node_service.h"
#include "server/session/shared_counters.h"

namespace kindred::worker {

/// Sends a worker's frames to other nodes. Call it on the main thread unless noted otherwise.
class PeerSender {
 public:
  virtual ~PeerSender() = default;
  virtual void send_frame(NodeId to, std::string_view frame) = 0;
  virtual void send_large(NodeId to, peer::LargeFrame frame) = 0;
  /// Notifies the node `waiter` that its large request `id` is still in progress.
  virtual void send_progress_notice(NodeId waiter, MessageId id) = 0;
  /// Notifies all workers and peers that this node is working through a backlog.
  virtual void report_busy() = 0;
  /// Reports progress in reading, computing, writing or sending a key's large record. May be called
  /// from any thread.
  virtual void note_key_progress(uint64_t key_hash) = 0;
};

/// Receives the workers' reports about their replicas, on the main thread.
class ReplicaEvents {
 public:
  virtual ~ReplicaEvents() = default;
  /// Reports that a worker has started or finished copying its replicas' data from other nodes.
  virtual void replicas_changed() = 0;
  /// Reports a change in the progress of a worker's partition transfers.
  virtual void report_replica_progress(uint8_t worker, membership::MemberProgress progress) = 0;
  /// Requests the cluster configuration from a member that has a newer version than this node.
  virtual void fetch_config_from(NodeId member) = 0;
};

/// Receives the workers' reports about the storage engine, on the main thread.
class StorageEvents {
 public:
  virtual ~StorageEvents() = default;
  /// Reports that the engine has started rejecting writes, fails for a new reason, or has
  /// recovered.
  virtual void storage_changed(uint8_t worker, StorageFault fault, const std::string& text) = 0;
  /// Reports that the engine has detected corruption in its files.
  virtual void engine_damaged(const std::string& text) = 0;
};

/// The parts of the node that a worker uses.
struct NodePorts {
  PeerSender& peers;
  ReplicaEvents& replicas;
  StorageEvents& storage;
  logging::Log& log;
};

/// A worker's immutable snapshot of the cluster.
struct ClusterView {
  std::shared_ptr<const membership::ClusterConfig> cluster_config;
  NodeId self = 0;
  /// The first live replica of each partition, or 0 if all its replicas are down.
  std::vector<NodeId> first_live_holders;
  bool ready = false;
  std::vector<PartitionIndex> unavailable_partitions = {};
  bool serves_any_key = false;
  /// The node to which cluster clients are directed for each partition, or 0 if there is none.
  std::vector<NodeId> advertised_nodes = {};
};

/// The thread-safe state shared by all workers of a node.
struct NodeShared {
  // The two offsets that convert local time to cluster time (see ClockSetting). They need no common
  // lock: a reader that sees only one of them updated still computes either the old or the new
  // cluster time.
  std::atomic<int64_t> clock_offset_ms{0};
  std::atomic<int64_t> clock_base_ms{0};
  std::atomic<uint64_t> clock_error_ms{0};  // The measured clock error between members.
  session::SharedCounters sessions;
  std::atomic<uint32_t> client_count{0};
  /// The number of peers' writes that were dropped because the storage queue was full.
  std::atomic<uint64_t> shed_writes{0};
  std::atomic<size_t> replica_queue_bytes{0};   // See StateStore::replica_queue().
  std::atomic<uint64_t> last_save_s{0};         // The Unix time in seconds that LASTSAVE returns.
  std::atomic<uint64_t> disk_reserve_bytes{0};  // The effective `disk-reserve`.
  /// The monotonic times at which node::StallWatchdog last found any worker stalled, and worker 0,
  /// which runs the links.
  std::atomic<uint64_t> stalled_us{0};
  std::atomic<uint64_t> links_stalled_us{0};
  peers::TransferProgress transfers;
  peers::LargeValueThrottle large_value_throttle;

  std::vector<session::MemberStatus> member_statuses() const {
    const std::lock_guard lock(mutex_);
    return statuses_;
  }
  void set_member_statuses(std::vector<session::MemberStatus> statuses) {
    const std::lock_guard lock(mutex_);
    statuses_.swap(statuses);
  }

  /// Returns the sum of what the other workers have passed to publish_memory().
  eviction::MemoryStatus memory_without(uint8_t worker) const {
    const std::lock_guard lock(mutex_);
    eviction::MemoryStatus sum;
    for (size_t other = 0; other < memory_.size(); ++other) {
      sum.add(other != worker ? memory_[other] : eviction::MemoryStatus());
    }
    return sum;
  }
  /// Records a worker's status, updates `sessions`, and returns the status of the whole node.
  eviction::MemoryStatus publish_memory(uint8_t worker, const eviction::MemoryStatus& status) {
    const std::lock_guard lock(mutex_);
    memory_.resize(std::max<size_t>(memory_.size(), worker + 1));
    memory_[worker] = status;
    eviction::MemoryStatus sum;
    uint32_t evicting = 0;
    for (const eviction::MemoryStatus& one : memory_) {
      sum.add(one);
      evicting += one.can_evict ? 1 : 0;
    }
    sessions.evicting_workers = evicting;
    sessions.live_bytes = sum.live_bytes;
    return sum;
  }

 private:
  mutable std::mutex mutex_;
  std::vector<session::MemberStatus> statuses_;
  std::vector<eviction::MemoryStatus> memory_;  // Indexed by worker.
};

/// Identifies the worker and client request to which a node-level reply must be sent.
struct Requester {
  uint8_t worker = 0;
  ClientToken token = 0;
};

}  // namespace kindred::worker
