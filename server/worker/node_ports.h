#pragma once

#include <string>
#include <string_view>

#include "protocol/peer/framing/large_frame.h"
#include "replication/membership/changes/move_progress.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/ports/ports.h"
#include "server/log/log.h"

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

}  // namespace kindred::worker
