#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "replication/core/group_logs.h"

namespace kindred::atomic {

/// The state of a shard whose leaders start no procedures (scripts, transactions and multi-key
/// commands), so that a backup contains no part of one. See docs/design/tools.md.
class ProcedurePause {
 public:
  /// `nodes` are the nodes that pause together. `logs` must outlive this object.
  ProcedurePause(core::GroupLogs& logs, std::vector<NodeId> nodes)
      : logs_(logs), nodes_(std::move(nodes)) {}

  /// Records a message of the leader protocol.
  void note_message(NodeId from);
  /// Returns false if a node outside the pause has taken part in the leader protocol. That node may
  /// have run procedures.
  bool is_intact() const { return is_intact_; }

  /// Returns true once the log entries and prepared transactions that existed at the first call
  /// have been applied or discarded. It skips the partitions of which the paused nodes are not a
  /// majority. Their logs cannot advance, and a restore replays them.
  bool settle(const Ring& ring);
  /// Returns the index that the first call for this group has passed.
  uint64_t settled_index(uint16_t group, uint64_t index) {
    return settled_.try_emplace(group, index).first->second;
  }

 private:
  enum class Wait : uint8_t { kNotStarted, kRunning, kDone };

  core::GroupLogs& logs_;
  const std::vector<NodeId> nodes_;
  bool is_intact_ = true;
  std::map<uint16_t, uint64_t> settled_;
  /// The progress of settle() for each partition. Its callbacks can outlive this object.
  const std::shared_ptr<std::vector<Wait>> waits_ = std::make_shared<std::vector<Wait>>();
};

}  // namespace kindred::atomic
