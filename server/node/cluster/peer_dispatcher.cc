#include "server/node/cluster/peer_dispatcher.h"

#include "replication/atomic/progress_ids.h"
#include "server/config/listening.h"

#include <variant>

namespace kindred::node {

bool PeerDispatcher::frame_arrived(const peer::LinkHello& from, const peer::Frame& frame) {
  // Scripts and functions are offered only to members of this cluster; other nodes reject them.
  const auto cluster = channel_.cluster_config();
  if (cluster != nullptr && !known_peers_.contains(from.node) &&
      cluster->find_member(from.node) != nullptr &&
      known_peers_.size() < PeerChannel::kPeersKnownMax && known_peers_.insert(from.node).second) {
    catalog_.compare_with(from.node);
  }
  if (frame.header.kind == peer::FrameKind::kData) {
    data_.receive(from, frame);
    return true;
  }
  if (frame.header.kind != peer::FrameKind::kMembership && !channel_.admit(from)) {
    return true;
  }
  switch (frame.header.kind) {
    case peer::FrameKind::kMembership:
      return membership_.receive(from, frame.payload);
    case peer::FrameKind::kControl:
    case peer::FrameKind::kPublication:
      return receive_control(from.node, frame.payload);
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
  return data_.receive_large(from, frame, assembled) || frame_arrived(from, frame);
}

void PeerDispatcher::frame_rejected(const std::string& from, std::string_view why) {
  context_.log.warning("Closed the link from " + from + ": " +
                       std::string(channel_.refuses_all_peers() ? config::kUsersNeedSecret : why));
}

bool PeerDispatcher::receive_control(NodeId from, std::string_view payload) {
  peer::ControlMessage message;
  if (!peer::decode_control(payload, &message)) {
    return false;
  }
  const auto* work = std::get_if<peer::ProgressNotice>(&message);
  if (work == nullptr) {
    channel_.surveys().receive(from, std::get<survey::Message>(std::move(message)),
                               io::Loop::mono_us());
  } else if (work->id == atomic::kBusyProgressId) {
    membership_.note_busy(from);
    channel_.links().note_busy(from);
    channel_.note_busy(from);
  } else {
    context_.shared.transfers.record(work->id, io::Loop::mono_us());
    context_.shared.transfers.record(LargeRecordPorts::kAnyKey, io::Loop::mono_us());
  }
  return true;
}

}  // namespace kindred::node
