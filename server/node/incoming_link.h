#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/peer/frame_reader.h"
#include "protocol/peer/part_reader.h"
#include "server/node/outgoing_link.h"
#include "server/node/peer_links.h"
#include "server/tls/tls_connection.h"

namespace kindred {

/// A link opened by another node. It only receives frames, except during the cluster-secret
/// handshake.
class PeerLinks::Incoming final : public TcpHandler {
 public:
  explicit Incoming(PeerLinks& owner)
      : owner_(owner), resume_timer_(owner.loop_, [this] { connection_->start_reading(); }) {
    set_cluster(owner.cluster_id_);
    reader_.set_payload_max(kHelloBytesMax);
  }

  bool adopt(int socket) {
    if (owner_.tls_ != nullptr) {
      connection_ = TlsConnection::adopt(owner_.loop_, socket, *this, *owner_.tls_);
    } else {
      connection_ = TcpConnection::adopt(owner_.loop_, socket, *this);
    }
    if (connection_ == nullptr) {
      return false;
    }
    is_authenticated_ = owner_.secret_.empty();
    return owner_.tls_ != nullptr || send_challenge();
  }

  bool is_untrusted() const { return !greeted_; }
  uint64_t accepted_us() const { return accepted_us_; }

  void set_cluster(ClusterId cluster_id) {
    reader_.set_cluster(cluster_id);
    large_.set_cluster(cluster_id);
  }

  std::span<char> read_buffer() override {
    return reader_.writable(greeted_ ? kReadBytes : kHandshakeReadBytes);
  }

  void received(size_t bytes) override {
    owner_.metrics_.bytes_received += bytes;
    reader_.commit(bytes);
    if (reader_.knows_length()) {
      stalled_checks_ = 0;
    }
    if (!take_all()) {
      return;
    }
    if (reader_.buffered_bytes() > 0) {
      owner_.watch_for_stalls();
    }
    if (large_.has_begun() && bytes >= kReadBytes) {
      connection_->stop_reading();
      resume_timer_.start(0);
    }
    if (reader_.capacity_bytes() > kRetainedBytes) {
      reader_.shrink_idle(kRetainedBytes);
    }
  }

  /// Returns true if a partially received frame has stalled. It is called every `kStallCheckMs`
  /// and counts calls instead of elapsed time, so that a pause of this node is not blamed on the
  /// peer.
  bool has_stalled() {
    if (reader_.buffered_bytes() == 0) {
      return false;
    }
    // Wait longer during a large frame, because retransmitting it is expensive.
    const uint64_t max_wait_ms = large_.has_begun() ? kStuckUsMax / 1000 : kStallMsMax;
    return ++stalled_checks_ > max_wait_ms / kStallCheckMs;
  }
  bool has_partial_frame() const { return reader_.buffered_bytes() > 0; }
  void close_stalled() { reject("timed out waiting for the rest of a frame"); }

  // The TLS handshake is complete, so continue as on a plain connection.
  void connected() override {
    if (!send_challenge()) {
      forget();
    }
  }
  void drained() override {}
  void closed(std::string_view reason) override {
    if (reason.starts_with("TLS")) {
      ++owner_.metrics_.unproven_links;
      owner_.log_rejection(connection_->remote_address(), reason);
    }
    forget();
  }

 private:
  static constexpr size_t kReadBytes = 64 * 1024;
  static constexpr size_t kHelloBytesMax = 1024;

  /// Processes all complete frames. Returns false if the link was closed, which destroys this
  /// object.
  bool take_all() {
    Frame frame;
    FrameStatus status = FrameStatus::kFrame;
    while ((status = reader_.next(&frame)) == FrameStatus::kFrame) {
      stalled_checks_ = 0;
      if (frame.header.kind == FrameKind::kPart) {
        if (!take_part(frame.payload)) {
          return false;
        }
        continue;
      }
      ++owner_.metrics_.frames_received;
      if (!is_authenticated_) {
        if (!prove(frame)) {
          ++owner_.metrics_.unproven_links;
          reject("the peer has a different cluster-secret, or none");
          return false;
        }
        continue;
      }
      if (!take(frame)) {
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

  bool take_part(std::string_view part) {
    if (!greeted_) {
      reject("malformed content");
      return false;
    }
    const FrameStatus status = large_.add(part);
    if (status == FrameStatus::kError) {
      reject_for(large_.error(), name_of(large_.error()));
      return false;
    }
    owner_.events_.note_frame_progress(large_.id());
    if (status == FrameStatus::kNeedMore) {
      offer_kept_parts();
      return true;
    }
    ++owner_.metrics_.frames_received;
    const boost::intrusive_ptr<ByteBlock> assembled = large_.take();
    const Frame frame = frame_in(*assembled);
    const bool is_good = frame.header.kind != FrameKind::kHello &&
                         frame.header.kind != FrameKind::kPart &&
                         owner_.events_.large_frame_arrived(from_, frame, assembled);
    if (!is_good) {
      reject("malformed content");
    }
    return is_good;
  }

  void offer_kept_parts() {
    const auto kept = owner_.kept_.find(from_.peer_address);
    const auto mark =
        kept != owner_.kept_.end() ? large_.recognise(&kept->second.parts) : std::nullopt;
    if (mark) {
      owner_.kept_.erase(kept);
      std::string frame;
      encode_resume_offset(FrameKind::kPartsKept, {owner_.cluster_id_, 0}, *mark, &frame);
      owner_.send(from_.peer_address, frame);
    }
  }

  bool take_mark(const Frame& frame) {
    ResumeOffset mark;
    if (!decode_resume_offset(frame.payload, &mark)) {
      return false;
    }
    if (frame.header.kind == FrameKind::kPartsSkipped) {
      return large_.skip_to(mark);
    }
    if (const auto back = owner_.outgoing_.find(from_.peer_address);
        back != owner_.outgoing_.end()) {
      back->second->skip_to(mark);
    }
    return true;
  }

  void reject_for(FrameError error, std::string_view why) {
    if (error == FrameError::kBadTag) {
      ++owner_.metrics_.unproven_links;
    }
    if (error == FrameError::kBadChecksum || error == FrameError::kBadHeader) {
      ++owner_.metrics_.checksum_failures;
    }
    reject(why);
  }

  bool send_challenge() {
    if (is_authenticated_) {
      return true;
    }
    handshake_.emplace(owner_.secret_);
    return say(FrameKind::kChallenge, handshake_->challenge());
  }

  bool say(FrameKind kind, std::string_view payload) {
    std::string frame;
    encode_frame(kind, {}, payload, &frame);
    return connection_->send(frame) == frame.size();
  }

  /// Verifies the peer's proof of the cluster secret and replies with this node's proof.
  bool prove(const Frame& frame) {
    const auto welcome =
        frame.header.kind == FrameKind::kAnswer ? handshake_->welcome(frame.payload) : std::nullopt;
    if (!welcome || !say(FrameKind::kWelcome, *welcome)) {
      return false;
    }
    reader_.expect_tags(handshake_->frame_mac());
    handshake_.reset();
    is_authenticated_ = true;
    return true;
  }

  bool take(const Frame& frame) {
    if (frame.header.kind == FrameKind::kPartsKept ||
        frame.header.kind == FrameKind::kPartsSkipped) {
      return greeted_ && take_mark(frame);
    }
    if (frame.header.kind != FrameKind::kHello) {
      return greeted_ && owner_.events_.frame_arrived(from_, frame);
    }
    if (frame.payload.size() > kHelloBytesMax || !decode_hello(frame.payload, &from_)) {
      return false;
    }
    greeted_ = true;
    reader_.set_payload_max(kPartBytes);
    const auto back = owner_.outgoing_.find(from_.peer_address);
    if (back != owner_.outgoing_.end()) {
      back->second->hurry();
    }
    return true;
  }

  void reject(std::string_view why) {
    ++owner_.metrics_.rejected_frames;
    owner_.log_rejection(connection_->remote_address(), why);
    forget();
  }

  void forget() {
    if (PartialFrame parts = large_.interrupt(); parts.frame != nullptr) {
      owner_.kept_[from_.peer_address] = {std::move(parts), Loop::mono_us()};
    }
    owner_.incoming_.remove_if([this](const auto& link) { return link.get() == this; });
  }

  PeerLinks& owner_;
  Timer resume_timer_;  // Resumes reading a large frame after other connections have been served.
  std::unique_ptr<Connection> connection_;
  FrameReader reader_;
  PartReader large_;
  LinkHello from_;
  const uint64_t accepted_us_ = Loop::mono_us();
  std::optional<LinkHandshake> handshake_;  // Present until the peer has authenticated.
  bool is_authenticated_ = false;
  bool greeted_ = false;
  /// The number of has_stalled() checks since the link last made progress. Progress means
  /// completing a frame, or receiving more bytes of a frame whose length is already known.
  uint64_t stalled_checks_ = 0;
};

}  // namespace kindred
