#include "replication/atomic/leader_network.h"

namespace kindred::atomic {

void LeaderNetwork::send(NodeId to, uint16_t partition, LeaderMessageBody body,
                         MessageId transfer) {
  const Epoch epoch = core_.topology.epoch(partition);
  if (to == core_.self) {
    local_.push_back({partition, epoch, std::move(body)});
  } else {
    core_.ports.send(
        to, LeaderMessage{transfer, epoch, core_.round_marks.rounds(partition), partition, &body});
  }
}

void LeaderNetwork::send(std::span<const NodeId> targets, uint16_t partition,
                         const LeaderMessageBody& body, MessageId transfer, Now now) {
  core_.relay.send(targets,
                   LeaderMessage{transfer, core_.topology.epoch(partition),
                                 core_.round_marks.rounds(partition), partition, &body},
                   now);
}

}  // namespace kindred::atomic
