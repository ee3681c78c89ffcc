#include "server/node/cluster/peer_dispatcher.h"

#include <utility>
#include <variant>

#include "replication/ports/large_ports.h"
#include "server/config/secrets.h"

namespace kindred::node {
namespace {

uint8_t receiver_of(const peer::Destination& to, const worker::WorkerState& state) {
  return to.is_request ? state.worker_of(to.partition) : core::TableId::shard_of(to.id);
}

}  // namespace

bool PeerDispatcher::frame_arrived(const peer::LinkHello& from, const peer::Frame& frame) {
  // Scripts and functions are offered only to members of this cluster; other nodes reject them.
  const auto cluster = channel_.cluster_config();
  if (cluster != nullptr && !known_peers_.contains(from.node) &&
      cluster->find_member(from.node) != nullptr &&
      known_peers_.size() < PeerChannel::kPeersKnownMax && known_peers_.insert(from.node).second) {
    catalog_.compare_with(from.node);
  }
  if (frame.header.kind == peer::FrameKind::kData) {
    receive_data(from, frame);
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
  return receive_large(from, frame, assembled) || frame_arrived(from, frame);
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
  } else if (work->id == kBusyProgressId) {
    membership_.note_busy(from);
    channel_.links().note_busy(from);
    channel_.note_busy(from);
  } else {
    context_.shared.transfers.record(work->id, io::Loop::mono_us());
    context_.shared.transfers.record(LargeRecordPorts::kAnyKey, io::Loop::mono_us());
  }
  return true;
}

void PeerDispatcher::open_for_data() {
  KINDRED_ASSERT(workers_.main().driver() != nullptr, "Frames can be delivered only to a shard.");
  is_open_ = true;
  if (workers_.size() > 1) {
    // A key's worker depends only on its hash slot. The reader therefore needs only the base
    // partition count, without the extra partitions of keyspaces that have their own replica count.
    reader_.emplace(channel_.cluster_config()->ring.slot_partitions());
    routed_.resize(workers_.size());
  }
  for (const EarlyFrame& early : std::exchange(early_frames_, {})) {
    if (early.header.origin.cluster_id == channel_.cluster_config()->cluster_id) {
      receive_data(early.from, peer::Frame{early.header, early.payload});
    }
  }
}

void PeerDispatcher::receive_data(const peer::LinkHello& from, const peer::Frame& frame) {
  if (!is_open_) {
    // Keep the frame until open_for_data(). If the buffer is full, drop it: senders tolerate lost
    // frames.
    if (early_bytes_ + frame.payload.size() <= kEarlyBytesMax) {
      early_bytes_ += frame.payload.size();
      early_frames_.push_back({from, frame.header, std::string(frame.payload)});
    }
    return;
  }
  if (!channel_.admit(from)) {
    return;
  }
  if (workers_.size() == 1) {
    workers_.main().driver()->receive_frame(from.node, frame);
  } else {
    route_data(from.node, frame);
  }
}

// A large frame holds a single message, so it is passed to its worker without copying.
bool PeerDispatcher::receive_large(const peer::LinkHello& from, const peer::Frame& frame,
                                   const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.kind != peer::FrameKind::kData || !is_open_ || !channel_.admit(from)) {
    return false;
  }
  uint8_t receiver = 0;
  if (reader_) {
    reader_->start(frame);
    peer::Destination to;
    if (reader_->skim(&to).empty() || frame.header.message_count != 1) {
      return false;
    }
    receiver = receiver_of(to, workers_.main().state());
  }
  if (receiver == 0) {
    workers_.main().driver()->receive_large(from.node, frame, assembled);
  } else if (receiver < workers_.size()) {
    workers_.main().mail().send_to(receiver, worker::InboundLargeFrame{from.node, assembled});
  }
  return true;
}

// Splits a peer's data frame into one frame per destination worker, by copying its messages' bytes.
void PeerDispatcher::route_data(NodeId from, const peer::Frame& frame) {
  worker::Worker& main = workers_.main();
  const auto hand_over = [&](size_t worker) {
    if (routed_[worker].message_count() > 0) {
      worker::InboundFrame part{from, std::string(routed_[worker].finish(frame.header.origin))};
      routed_[worker].clear();
      worker == 0 ? main.driver()->handle(part)
                  : main.mail().send_to(static_cast<uint8_t>(worker), std::move(part));
    }
  };
  reader_->start(frame);
  peer::Destination to;
  for (std::string_view bytes; !(bytes = reader_->skim(&to)).empty();) {
    const uint8_t receiver = receiver_of(to, main.state());
    if (receiver < workers_.size() && !routed_[receiver].append_encoded(bytes, 1)) {
      hand_over(receiver);
      static_cast<void>(routed_[receiver].append_encoded(bytes, 1));
    }
  }
  for (size_t worker = 0; worker < workers_.size(); ++worker) {
    hand_over(worker);
  }
}

}  // namespace kindred::node
