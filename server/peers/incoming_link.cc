#include "server/peers/incoming_link.h"

#include <string>
#include <utility>

#include "server/tls/tls_connection.h"

namespace kindred {

bool IncomingLink::adopt(int socket) {
  if (context_.tls != nullptr) {
    connection_ = TlsConnection::adopt(context_.loop, socket, *this, *context_.tls);
  } else {
    connection_ = TcpConnection::adopt(context_.loop, socket, *this);
  }
  if (connection_ == nullptr) {
    return false;
  }
  is_authenticated_ = context_.secret.empty();
  return context_.tls != nullptr || send_challenge();
}

void IncomingLink::set_cluster(ClusterId cluster_id) {
  reader_.set_cluster(cluster_id);
  large_.set_cluster(cluster_id);
}

std::span<char> IncomingLink::read_buffer() {
  return reader_.writable(is_identified_ ? kReadBytes : LinkContext::kHandshakeReadBytes);
}

void IncomingLink::received(size_t bytes) {
  context_.metrics.bytes_received += bytes;
  reader_.commit(bytes);
  if (reader_.knows_length()) {
    stalled_checks_ = 0;
  }
  if (!handle_frames()) {
    return;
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

bool IncomingLink::has_stalled() {
  if (reader_.buffered_bytes() == 0) {
    return false;
  }
  // Wait longer during a large frame, because retransmitting it is expensive.
  const uint64_t max_wait_ms =
      large_.has_begun() ? LinkContext::kStuckUsMax / 1000 : LinkContext::kStallMsMax;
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
  Frame frame;
  FrameStatus status = FrameStatus::kFrame;
  while ((status = reader_.next(&frame)) == FrameStatus::kFrame) {
    stalled_checks_ = 0;
    if (frame.header.kind == FrameKind::kPart) {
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
  }
  if (status == FrameStatus::kError) {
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
  const FrameStatus status = large_.add(part);
  if (status == FrameStatus::kError) {
    reject_for(large_.error(), name_of(large_.error()));
    return false;
  }
  context_.events.note_frame_progress(large_.id());
  if (status == FrameStatus::kNeedMore) {
    offer_kept_parts();
    return true;
  }
  ++context_.metrics.frames_received;
  const boost::intrusive_ptr<ByteBlock> assembled = large_.take();
  const Frame frame = frame_in(*assembled);
  const bool is_good = frame.header.kind != FrameKind::kHello &&
                       frame.header.kind != FrameKind::kPart &&
                       context_.events.large_frame_arrived(from_, frame, assembled);
  if (!is_good) {
    reject("malformed content");
  }
  return is_good;
}

void IncomingLink::offer_kept_parts() {
  const auto interrupted = context_.interrupted.find(from_.peer_address);
  const auto offset = interrupted != context_.interrupted.end()
                          ? large_.recognise(&interrupted->second.parts)
                          : std::nullopt;
  if (offset) {
    context_.interrupted.erase(interrupted);
    std::string frame;
    encode_resume_offset(FrameKind::kPartsKept, {context_.cluster_id, 0}, *offset, &frame);
    ports_.send(from_.peer_address, frame);
  }
}

bool IncomingLink::handle_resume_offset(const Frame& frame) {
  ResumeOffset offset;
  if (!decode_resume_offset(frame.payload, &offset)) {
    return false;
  }
  if (frame.header.kind == FrameKind::kPartsSkipped) {
    return large_.skip_to(offset);
  }
  if (OutgoingLink* back = ports_.find_link_to(from_.peer_address)) {
    back->skip_to(offset);
  }
  return true;
}

void IncomingLink::reject_for(FrameError error, std::string_view why) {
  if (error == FrameError::kBadTag) {
    ++context_.metrics.unproven_links;
  }
  if (error == FrameError::kBadChecksum || error == FrameError::kBadHeader) {
    ++context_.metrics.checksum_failures;
  }
  reject(why);
}

bool IncomingLink::send_challenge() {
  if (is_authenticated_) {
    return true;
  }
  handshake_.emplace(context_.secret);
  return send_handshake(FrameKind::kChallenge, handshake_->challenge());
}

bool IncomingLink::send_handshake(FrameKind kind, std::string_view payload) {
  std::string frame;
  encode_frame(kind, {}, payload, &frame);
  return connection_->send(frame) == frame.size();
}

bool IncomingLink::authenticate(const Frame& frame) {
  const auto welcome =
      frame.header.kind == FrameKind::kAnswer ? handshake_->welcome(frame.payload) : std::nullopt;
  if (!welcome || !send_handshake(FrameKind::kWelcome, *welcome)) {
    return false;
  }
  reader_.expect_tags(handshake_->frame_mac());
  handshake_.reset();
  is_authenticated_ = true;
  return true;
}

bool IncomingLink::handle_frame(const Frame& frame) {
  if (frame.header.kind == FrameKind::kPartsKept || frame.header.kind == FrameKind::kPartsSkipped) {
    return is_identified_ && handle_resume_offset(frame);
  }
  if (frame.header.kind != FrameKind::kHello) {
    return is_identified_ && context_.events.frame_arrived(from_, frame);
  }
  if (frame.payload.size() > kHelloBytesMax || !decode_hello(frame.payload, &from_)) {
    return false;
  }
  is_identified_ = true;
  reader_.set_payload_max(kPartBytes);
  if (OutgoingLink* back = ports_.find_link_to(from_.peer_address)) {
    back->reconnect_now();
  }
  return true;
}

void IncomingLink::reject(std::string_view why) {
  ++context_.metrics.rejected_frames;
  context_.log_rejection(connection_->remote_address(), why);
  close();
}

void IncomingLink::close() {
  if (PartialFrame parts = large_.interrupt(); parts.frame != nullptr) {
    context_.interrupted[from_.peer_address] = {std::move(parts), Loop::mono_us()};
  }
  ports_.destroy(*this);
}

}  // namespace kindred
