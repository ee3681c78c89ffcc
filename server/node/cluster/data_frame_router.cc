#include "server/node/cluster/data_frame_router.h"

#include <utility>
#include <variant>

namespace kindred::node {
namespace {

/// Returns the worker that must handle a message. Requests go to the worker of their partition.
/// Replies carry the index of the requesting shard in their ID.
uint8_t receiver_of(const Message& message, const worker::WorkerState& state) {
  return std::visit(
      [&state](const auto& content) -> uint8_t {
        using Content = std::decay_t<decltype(content)>;
        if constexpr (std::is_same_v<Content, Replicate> || std::is_same_v<Content, Fetch> ||
                      std::is_same_v<Content, Await> || std::is_same_v<Content, DifferenceFetch>) {
          return state.worker_of(content.key.partition);
        } else if constexpr (std::is_same_v<Content, Forward>) {
          return state.worker_of(content.operation->key.partition);
        } else if constexpr (std::is_same_v<Content, FetchRange> ||
                             std::is_same_v<Content, TreeFetch> ||
                             std::is_same_v<Content, KeyDigestsFetch> ||
                             std::is_same_v<Content, RoundCall> ||
                             std::is_same_v<Content, AccessReport> ||
                             std::is_same_v<Content, ScrubRequest> ||
                             std::is_same_v<Content, LeaderMessage>) {
          return state.worker_of(content.partition);
        } else {
          return core::TableId::shard_of(content.id);
        }
      },
      message);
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
    workers_.main().shard_host().receive_frame(from.node, frame);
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
    reader_->set_partitions(workers_.main().driver()->partitions());
    reader_->start(frame);
    const Message* message = reader_->next();
    if (message == nullptr || frame.header.message_count != 1) {
      return false;
    }
    receiver = receiver_of(*message, workers_.main().state());
    reader_->release();
  }
  if (receiver == 0) {
    workers_.main().shard_host().receive_large(from.node, frame, assembled);
  } else if (receiver < workers_.size()) {
    workers_.main().mail().send_to(receiver, worker::InboundLargeFrame{from.node, assembled});
  }
  return true;
}

// Splits a peer's data frame into one frame per destination worker.
void DataFrameRouter::route_data(NodeId from, const peer::Frame& frame) {
  const auto hand_over = [&](size_t worker) {
    if (routed_[worker].message_count() > 0) {
      std::string bytes(routed_[worker].finish(frame.header.origin));
      routed_[worker].clear();
      workers_.main().mail().send_to(static_cast<uint8_t>(worker),
                                     worker::InboundFrame{from, std::move(bytes)});
    }
  };
  worker::ShardDriver* own = workers_.main().driver();
  if (own->partitions().layers() > 1) {
    // Some keyspaces have partitions of their own. Worker 0 uses its messages as they are decoded
    // here, so the reader needs the full map to assign each key to the right partition.
    reader_->set_partitions(own->partitions());
  }
  reader_->start(frame);
  workers_.main().state().refresh_now();
  while (const Message* message = reader_->next()) {
    const uint8_t receiver = receiver_of(*message, workers_.main().state());
    if (receiver == 0) {
      own->receive(from, *message);
    } else if (receiver < workers_.size() && !routed_[receiver].append(*message)) {
      hand_over(receiver);
      static_cast<void>(routed_[receiver].append(*message));
    }
  }
  for (size_t worker = 1; worker < workers_.size(); ++worker) {
    hand_over(worker);
  }
}

}  // namespace kindred::node
