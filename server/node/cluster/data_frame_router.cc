#include "server/node/cluster/data_frame_router.h"

#include <utility>
#include <variant>

namespace kindred::node {
namespace {

uint8_t receiver_of(const peer::Destination& to, const worker::WorkerState& state) {
  return to.is_request ? state.worker_of(to.partition) : core::TableId::shard_of(to.id);
}

}  // namespace

void DataFrameRouter::open() {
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
      receive(early.from, peer::Frame{early.header, early.payload});
    }
  }
}

void DataFrameRouter::receive(const peer::LinkHello& from, const peer::Frame& frame) {
  if (!is_open_) {
    // Keep the frame until open(). If the buffer is full, drop it: senders tolerate lost frames.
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
bool DataFrameRouter::receive_large(const peer::LinkHello& from, const peer::Frame& frame,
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
void DataFrameRouter::route_data(NodeId from, const peer::Frame& frame) {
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
