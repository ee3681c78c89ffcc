#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/catalog_service.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Passes each frame and event from the peer links to the part of the node, or the worker, that
/// handles it.
class PeerDispatcher final : public peers::PeerLinkEvents {
 public:
  PeerDispatcher(const NodeContext& context, PeerChannel& channel, MembershipHost& membership,
                 CatalogService& catalog)
      : context_(context), channel_(channel), membership_(membership), catalog_(catalog) {}

  /// Starts delivering data frames, beginning with those buffered so far. Call this once all
  /// workers have scanned their stored records.
  void open_for_data();

 private:
  static constexpr size_t kEarlyBytesMax = size_t{4} << 20;

  struct EarlyFrame {
    peer::LinkHello from;
    peer::FrameHeader header;
    std::string payload;
  };

  bool frame_arrived(const peer::LinkHello& from, const peer::Frame& frame) override;
  bool large_frame_arrived(const peer::LinkHello& from, const peer::Frame& frame,
                           const boost::intrusive_ptr<ByteBlock>& assembled) override;
  void frame_rejected(const std::string& from, std::string_view why) override;
  void link_up(const membership::Address& to) override { membership_.link_changed(to, true); }
  void link_down(const membership::Address& to) override { membership_.link_changed(to, false); }
  void link_refused(const membership::Address& to) override { membership_.link_refused(to); }
  void link_busy(NodeId peer) override { channel_.report_busy_link(peer); }
  void note_key_progress(uint64_t key_hash) override { channel_.note_key_progress(key_hash); }
  void note_frame_progress(MessageId id) override {
    context_.shared.transfers.record(id, io::Loop::mono_us());
  }
  uint64_t large_pause_ms(size_t bytes) override {
    return context_.shared.large_value_throttle.pause_ms(bytes, io::Loop::mono_us());
  }

  void receive_data(const peer::LinkHello& from, const peer::Frame& frame);
  /// Delivers a frame that arrived in parts. Returns false if the caller must treat it as an
  /// ordinary frame instead.
  bool receive_large(const peer::LinkHello& from, const peer::Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);
  void route_data(NodeId from, const peer::Frame& frame);
  bool receive_control(NodeId from, std::string_view payload);

  const NodeContext& context_;
  worker::WorkerPool& workers_ = context_.workers;
  PeerChannel& channel_;
  MembershipHost& membership_;
  CatalogService& catalog_;
  std::set<NodeId> known_peers_;  // The peers that have sent a frame since this node started.
  bool is_open_ = false;
  std::vector<EarlyFrame> early_frames_;  // The frames that arrived before open_for_data().
  size_t early_bytes_ = 0;
  std::optional<peer::MessageReader> reader_;  // Present only if there are several workers.
  std::vector<peer::FrameBuilder> routed_;     // Indexed by worker.
};

}  // namespace kindred::node
