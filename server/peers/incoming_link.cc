#include "server/peers/incoming_link.h"

#include <string>
#include <utility>

#include "server/tls/tls_connection.h"

namespace kindred::peers {

bool IncomingLink::adopt(int socket) {
  if (context_.tls != nullptr) {
    connection_ = tls::TlsConnection::adopt(context_.loop, socket, *this, *context_.tls);
  } else {
    connection_ = io::TcpConnection::adopt(context_.loop, socket, *this);
  }
  if (connection_ == nullptr) {
    return false;
  }
  is_authenticated_ = context_.secret.empty();
  return context_.tls != nullptr || send_challenge();
}

void IncomingLink::set_cluster(membership::ClusterId cluster_id) {
  reader_.set_cluster(cluster_id);
  large_.set_cluster(cluster_id);
}

std::span<char> IncomingLink::read_buffer() {
  return reader_.writable(is_identified_ ? kReadBytes : LinkContext::kHandshakeReadBytes);
}

void IncomingLink::received(size_t bytes) {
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
    ports_.watch_for_stalls();
  }
  if (large_.has_begun() && bytes >= kReadBytes) {
    connection_->stop_reading();
    resume_timer_.start(0);
  }
  if (reader_.capacity_bytes() > LinkContext::kRetainedBytes) {
    reader_.shrink_idle(LinkContext::kRetainedBytes);
  }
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
  if (!send_challenge()) {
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
    if (!is_authenticated_) {
      if (!authenticate(frame)) {
        ++context_.metrics.unproven_links;
        reject("the peer has a different cluster-secret, or none");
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
    ports_.send(from_.peer_address, frame);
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
  if (OutgoingLink* outgoing = ports_.find_link_to(from_.peer_address)) {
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
  handshake_.emplace(context_.secret, context_.alternate_secret);
  return send_handshake(peer::FrameKind::kChallenge, handshake_->challenge());
}

bool IncomingLink::send_handshake(peer::FrameKind kind, std::string_view payload) {
  std::string frame;
  peer::encode_frame(kind, {}, payload, &frame);
  return connection_->send(frame) == frame.size();
}

bool IncomingLink::authenticate(const peer::Frame& frame) {
  const auto welcome = frame.header.kind == peer::FrameKind::kAnswer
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
  if (!handshake_) {
    return is_authenticated_ && !context_.secret.empty();
  }
  return is_authenticated_ && !handshake_->peer_knows(context_.secret) &&
         !handshake_->peer_knows(context_.alternate_secret);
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
  if (OutgoingLink* outgoing = ports_.find_link_to(from_.peer_address)) {
    outgoing->reconnect_now();
  }
  return true;
}

void IncomingLink::reject(std::string_view why) {
  ++context_.metrics.rejected_frames;
  context_.log_rejection(connection_->remote_address(), why);
  close();
}

void IncomingLink::close() {
  if (peer::PartialFrame parts = large_.interrupt(); parts.frame != nullptr) {
    context_.interrupted[from_.peer_address] = {std::move(parts), io::Loop::mono_us()};
  }
  ports_.destroy(*this);
}

}  // namespace kindred::peers
