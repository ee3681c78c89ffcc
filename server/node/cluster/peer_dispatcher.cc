#include "server/node/cluster/peer_dispatcher.h"

#include <variant>

namespace kindred {

bool PeerDispatcher::frame_arrived(const LinkHello& from, const Frame& frame) {
  if (known_peers_.size() < PeerChannel::kPeersKnownMax && known_peers_.insert(from.node).second) {
    receivers_.catalog.compare_with(from.peer_address);
  }
  if (frame.header.kind == FrameKind::kData) {
    receivers_.data.receive(from, frame);
    return true;
  }
  if (channel_.cluster_config() == nullptr && frame.header.kind != FrameKind::kMembership) {
    // Until this node has joined a cluster, it ignores everything except membership frames.
    return true;
  }
  switch (frame.header.kind) {
    case FrameKind::kMembership:
      return receivers_.membership.receive(from.peer_address, frame.payload);
    case FrameKind::kControl: {
      ControlMessage message;
      if (!decode_control(frame.payload, &message)) {
        return false;
      }
      receive_control(from, message);
      return true;
    }
    case FrameKind::kPublication:
      return receivers_.notifications.receive(from.node, frame.payload);
    case FrameKind::kData:  // Handled above.
    case FrameKind::kHello:
    case FrameKind::kPart:
    case FrameKind::kPartsKept:
    case FrameKind::kPartsSkipped:
      break;  // PeerLinks handles these frames itself.
    case FrameKind::kChallenge:
    case FrameKind::kAnswer:
    case FrameKind::kWelcome:
      return false;  // These frames are valid only during the handshake.
  }
  return true;
}

bool PeerDispatcher::large_frame_arrived(const LinkHello& from, const Frame& frame,
                                         const boost::intrusive_ptr<ByteBlock>& assembled) {
  return receivers_.data.receive_large(from, frame, assembled) || frame_arrived(from, frame);
}

void PeerDispatcher::frame_rejected(const std::string& from, std::string_view why) {
  context_.log.warning("Closed the link from " + from + ": " + std::string(why));
}

void PeerDispatcher::receive_control(const LinkHello& from, const ControlMessage& message) {
  if (std::holds_alternative<DrainNotice>(message)) {
    receivers_.views.receive_drain_notice(from.node);
    return;
  }
  if (receivers_.catalog.receive(from, message)) {
    return;
  }
  if (const auto* work = std::get_if<ProgressNotice>(&message)) {
    context_.shared.transfers.record(work->id, Loop::mono_us());
    context_.shared.transfers.record(LargeRecordPorts::kAnyKey, Loop::mono_us());
    return;
  }
  receivers_.queries.receive(from, message);
}

}  // namespace kindred
