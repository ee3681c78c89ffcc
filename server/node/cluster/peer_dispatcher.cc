#include "server/node/cluster/peer_dispatcher.h"

#include "replication/ports/large_ports.h"
#include "server/config/secrets.h"

#include <variant>

namespace kindred::node {

bool PeerDispatcher::frame_arrived(const peer::LinkHello& from, const peer::Frame& frame) {
  // Scripts and functions are offered only to members of this cluster; other nodes reject them.
  const auto cluster = channel_.cluster_config();
  if (cluster != nullptr && !known_peers_.contains(from.node) &&
      cluster->find_member(from.node) != nullptr &&
      known_peers_.size() < PeerChannel::kPeersKnownMax && known_peers_.insert(from.node).second) {
    receivers_.catalog.compare_with(from.node);
  }
  if (frame.header.kind == peer::FrameKind::kData) {
    receivers_.data.receive(from, frame);
    return true;
  }
  if (frame.header.kind != peer::FrameKind::kMembership && !channel_.admit(from)) {
    return true;
  }
  switch (frame.header.kind) {
    case peer::FrameKind::kMembership:
      return receivers_.membership.receive(from, frame.payload);
    case peer::FrameKind::kControl: {
      peer::ControlMessage message;
      if (!peer::decode_control(frame.payload, &message)) {
        return false;
      }
      receive_control(from, message);
      return true;
    }
    case peer::FrameKind::kPublication:
      return receivers_.notifications.receive(from.node, frame.payload);
    case peer::FrameKind::kData:  // Handled above.
    case peer::FrameKind::kHello:
    case peer::FrameKind::kPart:
    case peer::FrameKind::kPartsKept:
    case peer::FrameKind::kPartsSkipped:
    case peer::FrameKind::kBatchesFollow:
      break;  // PeerLinks handles these frames itself.
    case peer::FrameKind::kChallenge:
    case peer::FrameKind::kAnswer:
    case peer::FrameKind::kWelcome:
      return false;  // These frames are valid only during the handshake.
  }
  return true;
}

bool PeerDispatcher::large_frame_arrived(const peer::LinkHello& from, const peer::Frame& frame,
                                         const boost::intrusive_ptr<ByteBlock>& assembled) {
  return receivers_.data.receive_large(from, frame, assembled) || frame_arrived(from, frame);
}

void PeerDispatcher::frame_rejected(const std::string& from, std::string_view why) {
  context_.log.warning("Closed the link from " + from + ": " +
                       std::string(channel_.refuses_all_peers() ? config::kUsersNeedSecret : why));
}

void PeerDispatcher::receive_control(const peer::LinkHello& from,
                                     const peer::ControlMessage& message) {
  if (const auto* condition = std::get_if<health::HealthMessage>(&message)) {
    receivers_.health.receive(from.node, *condition);
  } else if (const auto* memory = std::get_if<peer::MemoryNotice>(&message)) {
    receivers_.memory.receive(from.node, memory->pressure);
  } else if (const auto* work = std::get_if<peer::ProgressNotice>(&message)) {
    if (work->id == kBusyProgressId) {
      receivers_.membership.note_busy(from.node);
      channel_.links().note_busy(from.node);
      return channel_.note_busy(from.node);
    }
    context_.shared.transfers.record(work->id, io::Loop::mono_us());
    context_.shared.transfers.record(LargeRecordPorts::kAnyKey, io::Loop::mono_us());
  } else if (!receivers_.catalog.receive(from, message)) {
    receivers_.queries.receive(from, message);
  }
}

}  // namespace kindred::node
