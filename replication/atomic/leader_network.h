#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// Sends leader messages. Messages to this node are queued, so that a leader treats local and
/// remote requests alike and no handler runs inside another.
class LeaderNetwork {
 public:
  struct Local {
    uint16_t partition = 0;
    Epoch epoch = 0;
    LeaderMessageBody body;
  };

  explicit LeaderNetwork(core::ShardCore& core) : core_(core) {}

  /// Sends a message. `transfer` is the id under which the progress of a large message is tracked.
  void send(NodeId to, uint16_t partition, LeaderMessageBody body, MessageId transfer = 0) {
    const Epoch epoch = core_.topology.epoch(partition);
    if (to == core_.self) {
      local_.push_back({partition, epoch, std::move(body)});
    } else {
      core_.ports.send(to, LeaderMessage{transfer, epoch, core_.round_marks.rounds(partition),
                                         partition, &body});
    }
  }
  /// Sends a message to several other nodes, so that it crosses the WAN once for each site.
  void send(std::span<const NodeId> targets, uint16_t partition, const LeaderMessageBody& body,
            MessageId transfer, Now now) {
    core_.relay.send(targets,
                     LeaderMessage{transfer, core_.topology.epoch(partition),
                                   core_.round_marks.rounds(partition), partition, &body},
                     now);
  }
  /// Like send(), for a partition that another shard of this node may handle.
  template <typename Body>
  void send_to_shard(NodeId to, uint16_t partition, Body body) {
    if (to == core_.self && !core_.topology.is_mine(partition)) {
      core_.ports.post({.to = partition, .content = std::move(body)});
    } else {
      send(to, partition, std::move(body));
    }
  }
  bool has_local() const { return !local_.empty(); }
  std::vector<Local> take_local() { return std::exchange(local_, {}); }

 private:
  core::ShardCore& core_;
  std::vector<Local> local_;
};

}  // namespace kindred::atomic
