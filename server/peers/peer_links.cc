#include "server/peers/peer_links.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "server/tls/tls_connection.h"

namespace kindred::peers {
namespace {

constexpr std::string_view kPeerLacksSecret =
    "this node requires a cluster-secret, but a peer has none. Give the peer the secret or, if the "
    "cluster is getting its first one, restart this node with 'cluster-secret-alternate none' "
    "until all nodes have it";
constexpr std::string_view kSecretsDiffer =
    "a peer has a different cluster-secret. To change it node by node, keep the old one as "
    "cluster-secret-alternate until all nodes have the new one";

}  // namespace

/// A link opened by another node. It sends only the cluster-secret handshake and credits for
/// batches.
class IncomingLink final : public io::TcpHandler {
 public:
  IncomingLink(LinkContext& context, PeerLinks& links)
      : context_(context),
        links_(links),
        resume_timer_(context_.loop, [this] { connection_->start_reading(); }) {
    set_cluster(context_.cluster_id);
    reader_.set_payload_max(kHelloBytesMax);
  }
  bool adopt(int socket);
  bool is_unidentified() const { return !is_identified_; }
  /// Returns whether the link lacks TLS or a secret that is required by now.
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
  void switch_to_tls(std::string_view input);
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
  /// Rejects a peer whose TLS settings or secret differ, and keeps the reason for status reports.
  void reject_for_mismatch(std::string_view why);
  void close();

  LinkContext& context_;
  PeerLinks& links_;
  io::Timer
      resume_timer_;  // Resumes reading a large frame after other connections have been served.
  std::unique_ptr<io::Connection> connection_;
  tls::TlsConnection* tls_ = nullptr;  // The same object as `connection_`, if that uses TLS.
  std::string binding_;
  const char* read_start_ = nullptr;  // Where the last read has put its bytes.
  bool has_input_ = false;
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

bool IncomingLink::adopt(int socket) {
  is_authenticated_ = context_.secret.empty();
  // A plain peer waits for the challenge. One that begins with TLS skips it.
  connection_ = io::TcpConnection::adopt(context_.loop, socket, *this);
  return connection_ != nullptr && (context_.requires_tls() || send_challenge());
}

void IncomingLink::switch_to_tls(std::string_view input) {
  if (context_.tls == nullptr) {
    return reject(
        "the peer asked for TLS, which is off on this node. If it has 'tls-peers yes', change that "
        "to 'optional' until all nodes have TLS");
  }
  std::unique_ptr<io::TcpConnection> tcp(static_cast<io::TcpConnection*>(connection_.release()));
  auto secure = tls::TlsConnection::take_over(context_.loop, std::move(tcp), *this, *context_.tls);
  tls_ = secure.get();
  connection_ = std::move(secure);
  tls_ != nullptr ? tls_->feed(input) : close();
}

void IncomingLink::set_cluster(membership::ClusterId cluster_id) {
  reader_.set_cluster(cluster_id);
  large_.set_cluster(cluster_id);
}

std::span<char> IncomingLink::read_buffer() {
  const std::span<char> buffer =
      reader_.writable(is_identified_ ? kReadBytes : LinkContext::kHandshakeReadBytes);
  read_start_ = buffer.data();
  return buffer;
}

void IncomingLink::received(size_t bytes) {
  if (!std::exchange(has_input_, true) && tls_ == nullptr) {
    if (const std::string_view input(read_start_, bytes); tls::starts_with_record(input)) {
      return switch_to_tls(input);
    }
    if (context_.requires_tls()) {
      return reject_for_mismatch(kPeerLacksTls);
    }
  }
  context_.metrics.bytes_received += bytes;
  reader_.commit(bytes);
  if (reader_.knows_length() || reader_.reads_batches()) {
    stalled_checks_ = 0;
  }
  if (!handle_frames()) {
    return;
  }
  if (reader_.reads_batches()) {
    if (RemotePeer* remote = context_.find_remote(from_.peer_address)) {
      remote->traffic.bytes_received += bytes;
    }
    return_credits();
  }
  if (reader_.buffered_bytes() > 0) {
    links_.watch_for_stalls();
  }
  if (large_.has_begun() && bytes >= kReadBytes) {
    connection_->stop_reading();
    resume_timer_.start(0);
  }
  reader_.shrink_idle(LinkContext::kRetainedBytes);
}

void IncomingLink::return_credits() {
  if (const uint64_t owed = reader_.batch_bytes() / peer::kCreditBytes - credits_returned_;
      owed != 0) {
    credits_returned_ += connection_->send(std::string(owed, peer::kCredit));
  }
}

bool IncomingLink::has_stalled() {
  if (reader_.buffered_bytes() == 0) {
    return false;
  }
  // Wait longer during a large frame, because retransmitting it is expensive, and on a WAN, where
  // TCP needs longer to recover from packet loss.
  const uint64_t max_wait_ms = large_.has_begun() || reader_.reads_batches()
                                   ? LinkContext::kStuckUsMax / 1000
                                   : LinkContext::kStallMsMax;
  return ++stalled_checks_ > max_wait_ms / LinkContext::kStallCheckMs;
}

void IncomingLink::connected() {
  binding_ = tls_->binding();
  if (binding_.empty() && !context_.requires_tls()) {
    reject(kUnboundSession);
  } else if (!send_challenge()) {
    close();
  }
}

void IncomingLink::closed(std::string_view reason) {
  if (reason.starts_with("TLS")) {
    ++context_.metrics.unproven_links;
    context_.log_rejection(connection_->remote_address(), reason);
  }
  close();
}

bool IncomingLink::handle_frames() {
  peer::Frame frame;
  peer::FrameStatus status = peer::FrameStatus::kFrame;
  while ((status = reader_.next(&frame)) == peer::FrameStatus::kFrame) {
    stalled_checks_ = 0;
    if (frame.header.kind == peer::FrameKind::kPart) {
      if (!handle_part(frame.payload)) {
        return false;
      }
      continue;
    }
    ++context_.metrics.frames_received;
    if (!is_identified_ && frame.header.kind == peer::FrameKind::kChallenge &&
        frame.payload.empty()) {
      // The peer asks whether there is a secret. If there is, the challenge has told it already.
      if (!handshake_ && !send_handshake(peer::FrameKind::kWelcome, "")) {
        close();
        return false;
      }
      continue;
    }
    if (!is_authenticated_ && context_.is_secret_optional &&
        frame.header.kind == peer::FrameKind::kHello) {
      handshake_.reset();
      is_authenticated_ = true;
    }
    if (!is_authenticated_) {
      if (!authenticate(frame)) {
        ++context_.metrics.unproven_links;
        reject_for_mismatch(frame.header.kind == peer::FrameKind::kHello ? kPeerLacksSecret
                                                                         : kSecretsDiffer);
        return false;
      }
      continue;
    }
    if (!handle_frame(frame)) {
      reject("malformed content");
      return false;
    }
    if (from_.newest_protocol < membership::kSupportedProtocols.oldest) {
      reject(peer::version_mismatch_text(from_.newest_protocol));
      return false;
    }
  }
  if (status == peer::FrameStatus::kError) {
    reject_for(reader_.error(), reader_.error_text());
    return false;
  }
  return true;
}

bool IncomingLink::handle_part(std::string_view part) {
  if (!is_identified_) {
    reject("malformed content");
    return false;
  }
  const peer::FrameStatus status = large_.add(part);
  if (status == peer::FrameStatus::kError) {
    reject_for(large_.error(), peer::name_of(large_.error()));
    return false;
  }
  context_.events.note_frame_progress(large_.id());
  if (status == peer::FrameStatus::kNeedMore) {
    offer_kept_parts();
    return true;
  }
  ++context_.metrics.frames_received;
  const boost::intrusive_ptr<ByteBlock> assembled = large_.take();
  const peer::Frame frame = peer::frame_in(*assembled);
  const bool is_good = frame.header.kind != peer::FrameKind::kHello &&
                       frame.header.kind != peer::FrameKind::kPart &&
                       context_.events.large_frame_arrived(from_, frame, assembled);
  if (!is_good) {
    reject("malformed content");
  }
  return is_good;
}

// If the peer is resending a frame that was interrupted, reports how many of its bytes this node
// still has, so that the peer can skip them.
void IncomingLink::offer_kept_parts() {
  const auto interrupted = context_.interrupted.find(from_.peer_address);
  const auto offset = interrupted != context_.interrupted.end()
                          ? large_.recognise(&interrupted->second.parts)
                          : std::nullopt;
  if (offset) {
    context_.interrupted.erase(interrupted);
    std::string frame;
    peer::encode_resume_offset(peer::FrameKind::kPartsKept, {context_.cluster_id, 0}, *offset,
                               &frame);
    links_.send(from_.peer_address, frame);
  }
}

bool IncomingLink::handle_resume_offset(const peer::Frame& frame) {
  peer::ResumeOffset offset;
  if (!peer::decode_resume_offset(frame.payload, &offset)) {
    return false;
  }
  if (frame.header.kind == peer::FrameKind::kPartsSkipped) {
    return large_.skip_to(offset);
  }
  if (OutgoingLink* outgoing = links_.find_link_to(from_.peer_address)) {
    outgoing->skip_to(offset);
  }
  return true;
}

void IncomingLink::reject_for(peer::FrameError error, std::string_view why) {
  if (error == peer::FrameError::kBadTag) {
    ++context_.metrics.unproven_links;
  }
  if (error == peer::FrameError::kBadChecksum || error == peer::FrameError::kBadHeader) {
    ++context_.metrics.checksum_failures;
  }
  reject(why);
}

bool IncomingLink::send_challenge() {
  if (is_authenticated_) {
    return true;
  }
  handshake_ =
      context_.new_handshake(binding_, {.has_tls = context_.tls != nullptr && binding_.empty(),
                                        .has_optional_secret = context_.is_secret_optional});
  return send_handshake(peer::FrameKind::kChallenge, handshake_->challenge());
}

bool IncomingLink::send_handshake(peer::FrameKind kind, std::string_view payload) {
  std::string frame;
  peer::encode_frame(kind, {}, payload, &frame);
  return connection_->send(frame) == frame.size();
}

bool IncomingLink::authenticate(const peer::Frame& frame) {
  const auto welcome = frame.header.kind == peer::FrameKind::kAnswer && handshake_
                           ? handshake_->welcome(frame.payload)
                           : std::nullopt;
  if (!welcome || !send_handshake(peer::FrameKind::kWelcome, *welcome)) {
    return false;
  }
  reader_.expect_tags(handshake_->frame_mac());
  is_authenticated_ = true;
  return !is_revoked();  // The secrets may have changed since the challenge.
}

bool IncomingLink::is_revoked() const {
  if (context_.requires_tls() && tls_ == nullptr && has_input_) {
    return true;
  }
  if (!handshake_) {
    return is_authenticated_ && context_.requires_secret();
  }
  return is_authenticated_ &&
         !handshake_->peer_knows(LinkContext::bound(context_.secret, binding_)) &&
         !handshake_->peer_knows(LinkContext::bound(context_.alternate_secret, binding_));
}

bool IncomingLink::handle_frame(const peer::Frame& frame) {
  if (frame.header.kind == peer::FrameKind::kPartsKept ||
      frame.header.kind == peer::FrameKind::kPartsSkipped) {
    return is_identified_ && handle_resume_offset(frame);
  }
  if (frame.header.kind == peer::FrameKind::kBatchesFollow && is_identified_) {
    reader_.expect_batches();
    return true;
  }
  if (frame.header.kind != peer::FrameKind::kHello) {
    return is_identified_ && context_.events.frame_arrived(from_, frame);
  }
  if (frame.payload.size() > kHelloBytesMax || !peer::decode_hello(frame.payload, &from_)) {
    return false;
  }
  is_identified_ = true;
  reader_.set_payload_max(peer::kPartBytes);
  if (OutgoingLink* outgoing = links_.find_link_to(from_.peer_address)) {
    outgoing->match_peer(tls_ != nullptr, handshake_.has_value());
  }
  return true;
}

void IncomingLink::reject(std::string_view why) {
  ++context_.metrics.rejected_frames;
  context_.log_rejection(connection_->remote_address(), why);
  close();
}

void IncomingLink::reject_for_mismatch(std::string_view why) {
  context_.note_mismatch(why);
  reject(why);
}

void IncomingLink::close() {
  if (peer::PartialFrame parts = large_.interrupt(); parts.frame != nullptr) {
    context_.interrupted[from_.peer_address] = {std::move(parts), io::Loop::mono_us()};
  }
  links_.destroy(*this);
}

PeerLinks::PeerLinks(io::Loop& loop, std::string local_host, PeerLinkEvents& events,
                     uint64_t stuck_us_max)
    : context_{loop, std::move(local_host), stuck_us_max, events},
      stall_check_(loop, [this] { drop_stalled(); }) {}

PeerLinks::~PeerLinks() = default;

void PeerLinks::set_secret(const std::string& secret, const std::string& alternate,
                           bool is_optional) {
  if (secret == context_.secret && alternate == context_.alternate_secret &&
      is_optional == context_.is_secret_optional) {
    return;
  }
  context_.secret = secret;
  context_.alternate_secret = alternate;
  context_.is_secret_optional = is_optional;
  renew_links();
}

void PeerLinks::set_tls(std::shared_ptr<const tls::TlsContext> tls) {
  const auto before = std::pair(context_.tls != nullptr, context_.requires_tls());
  context_.tls = std::move(tls);
  if (before != std::pair(context_.tls != nullptr, context_.requires_tls())) {
    renew_links();
  }
}

std::string PeerLinks::mismatch() const {
  constexpr uint64_t kRecentUs = 10'000'000;  // A peer tries again several times within this.
  return io::Loop::mono_us() < context_.mismatch_us + kRecentUs ? context_.mismatch : "";
}

void PeerLinks::renew_links() {
  incoming_.remove_if([](const auto& link) { return link->is_revoked(); });
  for (auto& [address, link] : outgoing_) {
    link.renew();
  }
}

void PeerLinks::set_hello(const peer::LinkHello& hello) {
  if (hello == context_.hello) {
    return;  // A node without a cluster calls this after every message that it receives.
  }
  context_.hello = hello;
  for (auto& [address, link] : outgoing_) {
    link.send_hello();
  }
}

void PeerLinks::set_identity(const LinkIdentity& identity) {
  set_hello(identity.hello);
  set_secret(identity.secret, identity.alternate_secret, identity.is_secret_optional);
  set_tls(identity.tls);
}

void PeerLinks::note_busy(NodeId peer) {
  for (const auto& link : incoming_) {
    link->note_busy(peer);
  }
}

void PeerLinks::set_cluster(membership::ClusterId cluster_id) {
  context_.cluster_id = cluster_id;
  for (const auto& link : incoming_) {
    link->set_cluster(cluster_id);
  }
}

void PeerLinks::set_remote_peers(const std::map<membership::Address, uint64_t>& distances_us) {
  std::erase_if(context_.remote_peers,
                [&](const auto& one) { return !distances_us.contains(one.first); });
  for (const auto& [address, distance_us] : distances_us) {
    context_.remote_peers[address].distance_us = distance_us;
    if (OutgoingLink* link = find_link_to(address)) {
      link->adapt_to_site();
    }
  }
}

OutgoingLink* PeerLinks::find_link_to(const membership::Address& to) {
  const auto found = outgoing_.find(to);
  return found != outgoing_.end() ? &found->second : nullptr;
}

OutgoingLink& PeerLinks::link_to(const membership::Address& to) {
  return outgoing_.try_emplace(to, context_, to).first->second;
}

void PeerLinks::send(const membership::Address& to, std::string_view frame) {
  if (frame.size() <= peer::kPartBytes) {
    return link_to(to).send(frame);
  }
  send_large(to, peer::large_frame_of(Value::kept(frame)));
}

void PeerLinks::drop_large(const membership::Address& to) {
  if (OutgoingLink* link = find_link_to(to)) {
    link->drop_large();
  }
}

void PeerLinks::serve(int socket) {
  drop_unidentified(io::Loop::mono_us());
  auto link = std::make_unique<IncomingLink>(context_, *this);
  if (link->adopt(socket)) {
    incoming_.push_back(std::move(link));
    watch_for_stalls();
  }
}

void PeerLinks::forget_unused() {
  const uint64_t now_us = io::Loop::mono_us();
  std::erase_if(outgoing_, [now_us](const auto& link) { return link.second.is_unused(now_us); });
  std::erase_if(context_.interrupted,
                [now_us](const auto& one) { return now_us > one.second.since_us + kKeptUsMax; });
}

/// Closes unidentified incoming links that have timed out, and the oldest ones if there are too
/// many.
void PeerLinks::drop_unidentified(uint64_t now_us) {
  size_t unidentified = std::ranges::count_if(incoming_, &IncomingLink::is_unidentified);
  incoming_.remove_if([&](const auto& link) {
    const bool is_late = now_us > link->accepted_us() + kGreetingUsMax;
    if (!link->is_unidentified() || (!is_late && unidentified < kUnidentifiedMax)) {
      return false;
    }
    --unidentified;
    return true;
  });
}

void PeerLinks::watch_for_stalls() {
  if (!stall_check_.active()) {
    stall_check_.start(LinkContext::kStallCheckMs, LinkContext::kStallCheckMs);
  }
}

void PeerLinks::drop_stalled() {
  drop_unidentified(io::Loop::mono_us());
  bool is_needed = false;
  for (auto next = incoming_.begin(); next != incoming_.end();) {
    IncomingLink& link = **next++;  // Advance first, because the link may be removed below.
    is_needed = is_needed || link.has_partial_frame() || link.is_unidentified();
    if (link.has_stalled()) {
      link.close_stalled();
    }
  }
  if (!is_needed) {
    stall_check_.stop();
  }
}

void PeerLinks::destroy(const IncomingLink& link) {
  incoming_.remove_if([&link](const auto& each) { return each.get() == &link; });
}

}  // namespace kindred::peers
