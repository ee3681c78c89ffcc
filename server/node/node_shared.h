#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/peer/large_frame.h"
#include "replication/membership/cluster.h"
#include "replication/membership/ring_plan.h"
#include "server/config/config.h"
#include "server/node/large_value_throttle.h"
#include "server/node/transfers.h"
#include "server/session/node_service.h"
#include "server/session/shared_counters.h"

namespace kindred {

/// A worker's immutable snapshot of the cluster.
struct ClusterView {
  std::shared_ptr<const ClusterConfig> document;
  NodeId self = 0;
  /// The first live replica of each partition, or 0 if all its replicas are down.
  std::vector<NodeId> first_live_holders;
  bool ready = false;
};

/// The thread-safe state shared by all workers of a node.
struct NodeShared {
  // The two offsets that convert local time to cluster time (see ClockSetting). They need no common
  // lock: a reader that sees only one of them updated still computes either the old or the new
  // cluster time.
  std::atomic<int64_t> clock_offset_ms{0};
  std::atomic<int64_t> clock_base_ms{0};
  std::atomic<uint32_t> clock_error_ms{0};  // The measured clock error between members.
  SharedCounters sessions;
  std::atomic<uint32_t> client_count{0};
  std::atomic<uint64_t> last_save_s{0};  // The Unix time in seconds that LASTSAVE returns.
  Transfers transfers;
  LargeValueThrottle large_value_throttle;

  std::vector<MemberStatus> member_statuses() const {
    const std::lock_guard lock(mutex_);
    return statuses_;
  }
  void set_member_statuses(std::vector<MemberStatus> statuses) {
    const std::lock_guard lock(mutex_);
    statuses_.swap(statuses);
  }

 private:
  mutable std::mutex mutex_;
  std::vector<MemberStatus> statuses_;
};

/// Identifies the worker and client request to which a node-level reply must be sent.
struct Requester {
  uint8_t worker = 0;
  ClientToken token = 0;
};

/// Receives one worker's part of a RING reply. Call it exactly once, from any thread.
using MetricsAnswer = std::function<void(RingMetrics&&)>;

/// The node-level operations available to workers. Call them on worker 0's thread unless noted
/// otherwise. Replies are posted asynchronously to the requester's worker.
class NodeControl {
 public:
  virtual ~NodeControl() = default;
  virtual void flush(Requester requester, DatabaseSet databases) = 0;
  virtual void swap_databases(Requester requester, uint8_t one, uint8_t other) = 0;
  virtual void count_keys(Requester requester, DatabaseId database) = 0;
  virtual void name_actors(Requester requester, std::vector<ActorId> actors) = 0;
  virtual void report_info(Requester requester, std::vector<std::string> sections) = 0;
  virtual void report_ring_metrics(Requester requester) = 0;
  virtual void repair(Requester requester, std::optional<PartitionIndex> partition) = 0;
  virtual void backup(Requester requester, const BackupRequest& request) = 0;
  virtual void save(Requester requester, bool in_background) = 0;
  virtual void ask_ring_change(Requester requester, const RingRequest& request) = 0;
  virtual void drain_node(Requester requester) = 0;
  virtual void clear_gossip(Requester requester) = 0;
  virtual void change_keyspaces(Requester requester, const KeyspaceRequest& request) = 0;
  virtual void change_users(Requester requester, const UserChange& change) = 0;
  virtual void set_config(Requester requester,
                          std::vector<std::pair<std::string, std::string>> settings) = 0;
  virtual void rewrite_config(Requester requester) = 0;
  /// The next five methods implement the NodeService methods of the same names, and are documented
  /// there.
  virtual void poll(Requester requester, PollQuery question) = 0;
  virtual void publish_changes(Changes changes) = 0;
  virtual void keep_script(const Script& script) = 0;
  virtual void replicate_script_flush() = 0;
  virtual void replicate_libraries(Requester requester, const LibraryUpdate& update) = 0;
  virtual void stop() = 0;
  /// Reports that a worker has started or finished bootstrapping its replicas.
  virtual void replicas_changed() = 0;
  /// Reports a change in the progress of a worker's partition transfers.
  virtual void report_replica_progress(uint8_t worker, MemberProgress progress) = 0;
  /// Requests the cluster configuration from the member `holder`, which has a newer version than
  /// this node.
  virtual void fetch_config_from(NodeId holder) = 0;
  /// Reports that a worker's engine has started rejecting writes, fails for a new reason, or has
  /// recovered.
  virtual void storage_changed(uint8_t worker, StorageFault storage_fault,
                               const std::string& text) = 0;
  /// Reports the number of replicas whose saved Merkle trees were stale and have been rebuilt.
  virtual void report_rebuilt_trees(uint64_t copies) = 0;
  /// Reports that a worker's engine has detected corruption in its files.
  virtual void engine_damaged(const std::string& text) = 0;

  /// Sends a worker's frame to a peer.
  virtual void send_frame(NodeId to, std::string_view frame) = 0;
  virtual void send_large(NodeId to, LargeFrame frame) = 0;
  /// Notifies a waiting peer, whose node ID is `waits`, that its large request `id` is still in
  /// progress.
  virtual void send_progress_notice(NodeId waits, MessageId id) = 0;
  /// Reports progress in reading, computing, writing or sending a key's large record. May be called
  /// from any thread.
  virtual void note_key_progress(uint64_t key_hash) = 0;
};

}  // namespace kindred
