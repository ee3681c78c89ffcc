#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/peer/frame_reader.h"
#include "replication/atomic/progress_ids.h"
#include "replication/core/op_table.h"
#include "server/node/large_value_throttle.h"
#include "server/node/part_queue.h"
#include "server/node/peer_links.h"
#include "server/tls/tls_connection.h"

namespace kindred {

/// A link opened by this node. It only sends frames, except during the cluster-secret handshake.
class PeerLinks::Outgoing final : public TcpHandler {
 public:
  Outgoing(PeerLinks& owner, Address address)
      : owner_(owner),
        address_(std::move(address)),
        redial_(owner.loop_, [this] { dial(); }),
        resume_timer_(owner.loop_, [this] { drained(); }),
        connect_timer_(owner.loop_, [this] { on_connect_timeout(); }) {
    dial();
  }

  void send(std::string_view frame) {
    if (!takes(frame.size(), queue_.size() - queue_sent_, kQueuedBytesMax, is_vital(frame))) {
      return;
    }
    if (up_ && queue_.empty() && !mac_) {
      frame.remove_prefix(connection_->send(frame));
    }
    const bool is_first = queue_.empty();
    append(frame);
    if (mac_ && is_first) {
      drained();
    }
  }

  void send_large(LargeFrame frame) {
    if (takes(frame.size(), large_.waiting_bytes(), kLargeBytesMax, /*is_dropped_last=*/false)) {
      large_.push(std::move(frame));
      drained();
    }
  }

  void drop_large() {
    if (!large_.empty()) {
      large_.clear();
      fail();  // Reset the link, because the peer may have received part of a dropped frame.
    }
  }

  void skip_to(const ResumeOffset& mark) { large_.skip_to(mark); }

  /// Reconnects without waiting for the backoff, because the peer is known to be up.
  void hurry() {
    if (connection_ == nullptr) {
      pause_ms_ = kFirstPauseMs;
      redial_.stop();
      dial();
    }
  }

  bool is_unused(uint64_t now_us) const { return now_us > used_us_ + kUnusedUsMax; }
  bool up() const { return up_; }

  void connected() override {
    if (owner_.secret_.empty()) {
      begin();
      return;
    }
    handshake_.emplace(owner_.secret_);
    reader_.emplace(LinkHandshake::kPayloadBytesMax);
    connect_timer_.start(kHandshakeMsMax);
  }

  std::span<char> read_buffer() override {
    return reader_ ? reader_->writable(kHandshakeReadBytes) : std::span<char>(unexpected_);
  }

  void received(size_t bytes) override {
    if (!reader_) {
      fail_authentication("the peer requires a cluster-secret, but this node has none");
      return;
    }
    reader_->commit(bytes);
    Frame frame;
    FrameStatus status = FrameStatus::kFrame;
    while ((status = reader_->next(&frame)) == FrameStatus::kFrame) {
      if (!handle_handshake_frame(frame)) {
        fail_authentication("the peer has a different cluster-secret, or none");
        return;
      }
    }
    if (status == FrameStatus::kError) {
      fail_authentication(reader_->error_text());
    }
  }

  void drained() override {
    if (connection_ == nullptr || !up_) {
      return;
    }
    for (int parts = 0; up_; ++parts) {
      while (queue_sent_ < queue_.size()) {
        const size_t taken = connection_->send(std::string_view(queue_).substr(queue_sent_));
        if (taken == 0) {
          return;
        }
        queue_sent_ += taken;
        moved_us_ = Loop::mono_us();
      }
      clear_queue();
      if (large_.empty() || resume_timer_.active()) {
        return;
      }
      if (parts == kPartsPerIteration) {
        return resume_timer_.start(0);
      }
      append_part();
    }
  }

  void closed(std::string_view reason) override {
    if (reason.starts_with("TLS")) {
      fail_authentication(reason);
    } else if (reader_ && !up_) {
      fail_authentication(
          "the peer disconnected during authentication; check that the cluster-secret matches");
    } else {
      fail();
    }
  }

 private:
  static constexpr uint64_t kFirstPauseMs = 50;
  static constexpr uint64_t kPauseMsMax = 1000;
  static constexpr uint64_t kUnusedUsMax = 10'000'000;
  static constexpr uint64_t kHandshakeMsMax = 3000;
  static constexpr uint64_t kRenewMsMax = 250;
  static constexpr uint64_t kRenewAgainUs = 1'000'000;
  /// The number of parts of a large frame that are sent before yielding to other work on the event
  /// loop.
  static constexpr int kPartsPerIteration = 4;

  /// Returns true for small membership and control frames. They are rare and essential, so they are
  /// sent even if the queue is full.
  static bool is_vital(std::string_view frame) {
    constexpr size_t kVitalBytesMax = 64 * 1024;
    FrameHeader header;
    return frame.size() <= kVitalBytesMax &&
           read_frame_header(frame, kFramePayloadBytesMax, &header) == FrameError::kNone &&
           header.kind != FrameKind::kData && header.kind != FrameKind::kPublication;
  }

  /// Decides whether a frame can be queued and updates the metrics. Returns false if it must be
  /// dropped. `waiting` is the number of bytes already in its queue.
  bool takes(size_t bytes, size_t waiting, size_t waiting_max, bool is_dropped_last) {
    used_us_ = Loop::mono_us();
    if (connection_ == nullptr) {
      ++owner_.metrics_.frames_dropped;
      return false;
    }
    if (queue_.size() == queue_sent_ && large_.empty()) {
      moved_us_ = used_us_;
    } else if (waiting != 0 && waiting + bytes > waiting_max && !is_dropped_last) {
      ++owner_.metrics_.frames_dropped;
      if (used_us_ > moved_us_ + owner_.stuck_us_max_) {
        fail();
      }
      return false;
    }
    ++owner_.metrics_.frames_sent;
    owner_.metrics_.bytes_sent += bytes;
    return true;
  }

  void dial() {
    std::string error;
    const SocketAddress remote{address_.host, address_.port};
    if (owner_.tls_ != nullptr) {
      connection_ = TlsConnection::dial(owner_.loop_, owner_.local_host_, remote, *this,
                                        *owner_.tls_, &error);
    } else {
      connection_ = TcpConnection::dial(owner_.loop_, owner_.local_host_, remote, *this, &error);
    }
    if (connection_ == nullptr) {
      redial_later();
    }
  }

  /// Processes one handshake frame. Returns false if the peer fails authentication.
  bool handle_handshake_frame(const Frame& frame) {
    if (up_) {
      return false;
    }
    if (frame.header.kind == FrameKind::kWelcome) {
      if (!handshake_->accepts(frame.payload)) {
        return false;
      }
      mac_.emplace(handshake_->frame_mac());
      begin();
      return true;
    }
    const auto answer = frame.header.kind == FrameKind::kChallenge
                            ? handshake_->answer(frame.payload)
                            : std::nullopt;
    if (!answer) {
      return false;
    }
    std::string reply;
    encode_frame(FrameKind::kAnswer, {}, *answer, &reply);
    return connection_->send(reply) == reply.size();
  }

  /// Marks the link as up, then sends the hello frame followed by the queued frames.
  void begin() {
    up_ = true;
    pause_ms_ = kFirstPauseMs;
    connect_timer_.stop();
    std::string gathered = owner_.hello_frame_ + queue_;
    queue_.clear();
    for (std::string_view rest = gathered; !rest.empty();) {
      FrameHeader header;
      static_cast<void>(read_frame_header(rest, kFramePayloadBytesMax, &header));
      const size_t size = kFrameHeaderBytes + header.payload_bytes;
      append(rest.substr(0, size));
      rest.remove_prefix(std::min(size, rest.size()));
    }
    if (!std::exchange(is_renewed_, false)) {
      owner_.events_.link_up(address_);
    }
    drained();
  }

  /// Queues the next part of a large frame, and pauses afterwards if the frame is throttled. A
  /// pause also delays the large frames queued behind it, so throttling applies only if all of them
  /// are very large. It never applies while a replicated log entry is queued, because the
  /// partition's other requests wait for that entry.
  void append_part() {
    bool may_pause = true;
    for (const LargeFrame& frame : large_.frames()) {
      owner_.events_.note_frame_progress(frame.id);
      owner_.events_.note_key_progress(frame.key_hash);
      if (frame.size() >= LargeValueThrottle::kValueBytesMin) {
        owner_.events_.note_key_progress(kVeryLargeProgressId);
      }
      may_pause = may_pause && frame.size() >= LargeValueThrottle::kValueBytesMin &&
                  TableId::kind_of(frame.id) != IdKind::kLog;
    }
    size_t bytes = kPartBytes / LargeValueThrottle::kSummedPerMoved;
    if (large_.is_ready()) {
      std::string part;
      large_.next_part(&part,
                       may_pause && is_paced_ ? LargeValueThrottle::kPieceBytes : kPartBytes);
      append(part);
      bytes = part.size();
    }
    const uint64_t pause_ms = may_pause ? owner_.events_.large_pause_ms(bytes) : 0;
    is_paced_ = pause_ms != 0;
    if (is_paced_) {
      resume_timer_.start(pause_ms);
    }
  }

  /// Queues a frame, followed by its authentication tag if a cluster secret is set.
  void append(std::string_view frame) {
    queue_.append(frame);
    if (mac_) {
      const FrameMac::Tag tag = mac_->next_tag(frame);
      queue_.append(tag.data(), tag.size());
    }
  }

  void on_connect_timeout() {
    if (handshake_) {
      fail_authentication("the peer did not complete the cluster-secret handshake in time");
    } else {
      fail();
    }
  }

  void fail_authentication(std::string_view why) {
    ++owner_.metrics_.unproven_links;
    owner_.log_rejection({address_.host, address_.port}, why);
    fail();
  }

  /// Handles a connection failure. A healthy peer also closes the link if it receives a corrupt
  /// frame, so an established link is first reconnected immediately. It is reported as down only if
  /// that attempt fails too, or if it breaks again within a second.
  void fail() {
    const uint64_t now_us = Loop::mono_us();
    const bool is_renewed = up_ && now_us > renewed_us_ + kRenewAgainUs;
    connection_.reset();
    connect_timer_.stop();
    handshake_.reset();
    mac_.reset();
    reader_.reset();
    up_ = false;
    clear_queue();
    is_renewed_ = is_renewed;
    if (is_renewed) {
      large_.restart_front();
      renewed_us_ = now_us;
      connect_timer_.start(kRenewMsMax);
      dial();
    } else {
      large_.clear();
      redial_later();
      owner_.events_.link_down(address_);
    }
  }

  void redial_later() {
    owner_.jitter_ = owner_.jitter_ * 6364136223846793005ULL + 1442695040888963407ULL;
    redial_.start(pause_ms_ / 2 + (owner_.jitter_ >> 33) % (pause_ms_ / 2 + 1));
    pause_ms_ = std::min(pause_ms_ * 2, kPauseMsMax);
  }

  void clear_queue() {
    queue_sent_ = 0;
    queue_.clear();
    if (queue_.capacity() > kRetainedBytes) {
      queue_.shrink_to_fit();
    }
  }

  PeerLinks& owner_;
  const Address address_;
  Timer redial_;
  Timer resume_timer_;  // Resumes sending a large frame after a pause.
  std::unique_ptr<Connection> connection_;
  bool up_ = false;
  bool is_renewed_ = false;  // True while reconnecting without having reported the link as down.
  uint64_t renewed_us_ = 0;  // The time of the last immediate reconnect.
  uint64_t pause_ms_ = kFirstPauseMs;
  uint64_t used_us_ = Loop::mono_us();
  std::string queue_;
  size_t queue_sent_ = 0;
  PartQueue large_;  // Large frames, which are sent only while `queue_` is empty.
  /// True if the throttle required a pause after the most recently sent part of a large frame.
  bool is_paced_ = false;
  uint64_t moved_us_ = 0;  // The last time at which bytes were sent or the queues were empty.
  char unexpected_[16];
  // The members below hold the state of the cluster-secret handshake.
  Timer connect_timer_;  // Limits the duration of the handshake or of an immediate reconnect.
  std::optional<LinkHandshake> handshake_;
  std::optional<FrameReader> reader_;
  /// Computes the authentication tags of outgoing frames. It is present once the peer has
  /// authenticated.
  std::optional<FrameMac> mac_;
};

}  // namespace kindred
