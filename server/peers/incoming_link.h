#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "server/peers/link_context.h"
#include "server/peers/outgoing_link.h"

namespace kindred::peers {

class IncomingLink;

/// The services that an IncomingLink needs from its owner.
class IncomingLinkPorts {
 public:
  virtual ~IncomingLinkPorts() = default;
  virtual void send(const membership::Address& to, std::string_view frame) = 0;
  /// Returns the link in the opposite direction, or null if there is none.
  virtual OutgoingLink* find_link_to(const membership::Address& to) = 0;
  /// Requests periodic calls of IncomingLink::has_stalled().
  virtual void watch_for_stalls() = 0;
  virtual void destroy(const IncomingLink& link) = 0;
};

/// A link opened by another node. It sends only the cluster-secret handshake and credits for
/// batches.
class IncomingLink final : public io::TcpHandler {
 public:
  IncomingLink(LinkContext& context, IncomingLinkPorts& ports)
      : context_(context),
        ports_(ports),
        resume_timer_(context_.loop, [this] { connection_->start_reading(); }) {
    set_cluster(context_.cluster_id);
    reader_.set_payload_max(kHelloBytesMax);
  }
  bool adopt(int socket);
  bool is_unidentified() const { return !is_identified_; }
  /// Returns whether the peer has authenticated only with secrets that are no longer valid.
  bool is_revoked() const;
  uint64_t accepted_us() const { return accepted_us_; }
  void set_cluster(membership::ClusterId cluster_id);
  std::span<char> read_buffer() override;
  void received(size_t bytes) override;
  /// Returns true if a partially received frame has stalled. It is called every
  /// `LinkContext::kStallCheckMs` and counts calls instead of elapsed time, so that a pause of this
  /// node is not blamed on the peer.
  bool has_stalled();
  void note_busy(NodeId peer) { stalled_checks_ = peer == from_.node ? 0 : stalled_checks_; }
  bool has_partial_frame() const { return reader_.buffered_bytes() > 0; }
  void close_stalled() { reject("timed out waiting for the rest of a frame"); }

  // The TLS handshake is complete, so continue as on a plain connection.
  void connected() override;
  void drained() override { return_credits(); }
  void closed(std::string_view reason) override;

 private:
  static constexpr size_t kReadBytes = 64 * 1024;
  static constexpr size_t kHelloBytesMax = 1024;

  /// Processes all complete frames. Returns false if the link was closed, which destroys this
  /// object.
  bool handle_frames();
  bool handle_part(std::string_view part);
  void return_credits();
  void offer_kept_parts();
  bool handle_resume_offset(const peer::Frame& frame);
  void reject_for(peer::FrameError error, std::string_view why);
  bool send_challenge();
  bool send_handshake(peer::FrameKind kind, std::string_view payload);
  /// Verifies the peer's proof of the cluster secret and replies with this node's proof.
  bool authenticate(const peer::Frame& frame);
  bool handle_frame(const peer::Frame& frame);
  void reject(std::string_view why);
  void close();

  LinkContext& context_;
  IncomingLinkPorts& ports_;
  io::Timer
      resume_timer_;  // Resumes reading a large frame after other connections have been served.
  std::unique_ptr<io::Connection> connection_;
  peer::FrameReader reader_;
  peer::PartReader large_;
  peer::LinkHello from_;
  const uint64_t accepted_us_ = io::Loop::mono_us();
  std::optional<peer::LinkHandshake> handshake_;  // Present if there is a cluster secret.
  bool is_authenticated_ = false;
  bool is_identified_ = false;
  uint64_t credits_returned_ = 0;
  /// The number of has_stalled() checks since the link last made progress. Progress means
  /// completing a frame, or receiving more bytes of a frame whose length is already known.
  uint64_t stalled_checks_ = 0;
};

}  // namespace kindred::peers
