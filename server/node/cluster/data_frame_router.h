#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/node/cluster/peer_channel.h"

namespace kindred::node {

/// Passes the replication messages in incoming data frames to the workers that must handle them.
class DataFrameRouter {
 public:
  DataFrameRouter(worker::WorkerPool& workers, PeerChannel& channel)
      : workers_(workers), channel_(channel) {}

  /// Starts delivering frames, beginning with those buffered so far. Call this once all workers
  /// have scanned their stored records.
  void open();
  void receive(const peer::LinkHello& from, const peer::Frame& frame);
  /// Delivers a frame that arrived in parts. Returns false if the caller must treat it as an
  /// ordinary frame instead.
  bool receive_large(const peer::LinkHello& from, const peer::Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);

 private:
  static constexpr size_t kEarlyBytesMax = size_t{4} << 20;

  struct EarlyFrame {
    peer::LinkHello from;
    peer::FrameHeader header;
    std::string payload;
  };

  void route_data(NodeId from, const peer::Frame& frame);

  worker::WorkerPool& workers_;
  PeerChannel& channel_;
  bool is_open_ = false;
  std::vector<EarlyFrame> early_frames_;  // The frames that arrived before open().
  size_t early_bytes_ = 0;
  std::optional<peer::MessageReader> reader_;  // Present only if there are several workers.
  std::vector<peer::FrameBuilder> routed_;     // Indexed by worker.
};

}  // namespace kindred::node
