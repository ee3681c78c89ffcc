#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/node/cluster/peer_channel.h"

namespace kindred {

/// Passes the replication messages in incoming data frames to the workers that must handle them.
class DataFrameRouter {
 public:
  DataFrameRouter(WorkerPool& workers, PeerChannel& channel)
      : workers_(workers), channel_(channel) {}

  /// Starts delivering frames, beginning with those buffered so far. Call this once all workers
  /// have scanned their stored records.
  void open();
  void receive(const LinkHello& from, const Frame& frame);
  /// Delivers a frame that arrived in parts. Returns false if the caller must treat it as an
  /// ordinary frame instead.
  bool receive_large(const LinkHello& from, const Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);

 private:
  static constexpr size_t kEarlyBytesMax = size_t{4} << 20;

  struct EarlyFrame {
    LinkHello from;
    FrameHeader header;
    std::string payload;
  };

  void buffer_early_frame(const LinkHello& from, const Frame& frame);
  void route_data(NodeId from, const Frame& frame);

  WorkerPool& workers_;
  PeerChannel& channel_;
  bool is_open_ = false;
  std::vector<EarlyFrame> early_frames_;  // The frames that arrived before open().
  size_t early_bytes_ = 0;
  std::optional<MessageReader> reader_;  // Present only if there are several workers.
  std::vector<FrameBuilder> routed_;     // Indexed by worker.
};

}  // namespace kindred
