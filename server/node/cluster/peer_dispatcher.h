#pragma once

#include <set>
#include <string>
#include <string_view>

#include "server/node/catalog_service.h"
#include "server/node/cluster/data_frame_router.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Passes each frame and event from the peer links to the part of the node that handles it.
class PeerDispatcher final : public peers::PeerLinkEvents {
 public:
  PeerDispatcher(const NodeContext& context, PeerChannel& channel, DataFrameRouter& data,
                 MembershipHost& membership, CatalogService& catalog)
      : context_(context),
        channel_(channel),
        data_(data),
        membership_(membership),
        catalog_(catalog) {}

 private:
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

  bool receive_control(NodeId from, std::string_view payload);

  const NodeContext& context_;
  PeerChannel& channel_;
  DataFrameRouter& data_;
  MembershipHost& membership_;
  CatalogService& catalog_;
  std::set<NodeId> known_peers_;  // The peers that have sent a frame since this node started.
};

}  // namespace kindred::node
