#include "server/peers/outgoing_link.h"

#include <algorithm>

#include "replication/base/timing.h"
#include "replication/core/op_table.h"
#include "replication/ports/large_ports.h"
#include "server/io/random_number.h"
#include "server/peers/large_value_throttle.h"

namespace kindred::peers {
namespace {

/// Returns true for small membership and control frames. They are rare and essential, so they are
/// sent even if the queue is full.
bool is_essential(std::string_view frame) {
  constexpr size_t kEssentialBytesMax = 64 * 1024;
  const peer::FrameKind kind = peer::header_of(frame).kind;
  return frame.size() <= kEssentialBytesMax && kind != peer::FrameKind::kData &&
         kind != peer::FrameKind::kPublication;
}

}  // namespace

void OutgoingLink::send(std::string_view frame, bool is_urgent) {
  const size_t queued = queue_.size() - queue_sent_;
  if (!admit(frame.size(), queued + backlog_bytes_,
             std::min(LinkContext::kQueuedBytesMax, context_.queue_budget_bytes),
             is_essential(frame))) {
    return;
  }
  if (wan_) {
    return send_batched(frame, is_urgent);
  }
  if (up_ && (queued >= peer::kPartBytes || !backlog_.empty()) && !is_urgent &&
      peer::header_of(frame).kind != peer::FrameKind::kMembership) {
    backlog_bytes_ += backlog_.emplace_back(frame).size();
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

void OutgoingLink::send_batched(std::string_view frame, bool is_urgent) {
  const uint64_t now_us = io::Loop::mono_us();
  if (wan_->window.stalled_us(now_us) > context_.stuck_us_max) {
    return fail();
  }
  // Control frames overtake too, so that the cluster can still be monitored over a saturated WAN.
  const peer::FrameKind kind = peer::header_of(frame).kind;
  is_urgent = is_urgent || kind == peer::FrameKind::kMembership ||
              (kind == peer::FrameKind::kControl && is_essential(frame));
  if (!is_urgent && (!queue_.empty() || !backlog_.empty() || is_window_closed())) {
    backlog_bytes_ += backlog_.emplace_back(frame).size();
    return;
  }
  append(frame);
  const uint64_t delay_us = wan_->window.batch_delay_us(now_us);
  if (is_urgent || delay_us == 0 || wan_->batches.pending_bytes() >= peer::kBatchPlainBytesMax) {
    drained();
  } else if (!batch_timer_.active()) {
    batch_timer_.start((delay_us + 999) / 1000);
  }
}

void OutgoingLink::adapt_to_site() {
  const RemotePeer* remote = context_.find_remote(address_);
  if (remote == nullptr || !up_) {
    return;
  }
  if (!wan_) {
    std::string frame;
    peer::encode_frame(peer::FrameKind::kBatchesFollow, {}, {}, &frame);
    append(frame);
    wan_.emplace(Wan{peer::BatchWriter(std::exchange(mac_, std::nullopt))});
    batch_timer_.start(0);
  }
  wan_->window.set_distance(remote->distance_us);
}

void OutgoingLink::finish_batch() {
  if (!wan_ || wan_->batches.pending_bytes() == 0) {
    return;
  }
  batch_timer_.stop();
  const size_t before = queue_.size();
  wan_->batches.flush(&queue_);
  const size_t bytes = queue_.size() - before;
  wan_->window.note_sent(bytes, io::Loop::mono_us());
  context_.metrics.bytes_sent += bytes;
  if (RemotePeer* remote = context_.find_remote(address_)) {
    remote->traffic.bytes_sent += bytes;
  }
}

bool OutgoingLink::is_window_closed() const {
  return wan_ && (wan_->window.is_full() || (renew_timer_.active() && large_.empty()));
}

void OutgoingLink::take_credits(std::string_view credits) {
  progress_us_ = io::Loop::mono_us();
  for (const char credit : credits) {
    if (credit != peer::kCredit || !wan_->window.awaits_credit()) {
      return fail();
    }
    wan_->window.note_credit(progress_us_);
    drained();  // The window grows only while it is in use.
  }
  if (wan_->window.is_congested() || is_window_closed()) {
    report_busy();
  }
}

void OutgoingLink::send_large(peer::LargeFrame frame) {
  const size_t budget = large_.frames().size() < LinkContext::kLargeFramesMin
                            ? SIZE_MAX
                            : context_.queue_budget_bytes;
  if (admit(frame.size(), large_.waiting_bytes(), std::min(LinkContext::kLargeBytesMax, budget),
            /*ignores_limit=*/false)) {
    while (large_positions_.size() > large_.frames().size()) {
      large_positions_.pop_front();
    }
    large_positions_.push_back(backlog_removed_ + backlog_.size());
    large_.push(std::move(frame));
    drained();
  }
}

void OutgoingLink::drop_large() {
  if (!large_.empty()) {
    large_.clear();
    fail();  // Reset the link, because the peer may have received part of a dropped frame.
  }
}

bool OutgoingLink::set_recipient(NodeId recipient) {
  if (recipient == recipient_) {
    return true;
  }
  if (recipient_ != 0 && !large_.empty()) {
    ++context_.metrics.frames_dropped;
    return false;
  }
  if (recipient_ != 0 && !up_) {
    clear_queue();  // These frames would follow a hello that names the new recipient.
  }
  recipient_ = recipient;
  send_hello();
  return true;
}

void OutgoingLink::send_hello() {
  if (up_) {
    send(hello_frame());
  }
}

std::string OutgoingLink::hello_frame() const {
  peer::LinkHello hello = context_.hello;
  hello.recipient = recipient_;
  std::string frame;
  peer::encode_frame(peer::FrameKind::kHello, {}, peer::encode_hello(hello), &frame);
  return frame;
}

void OutgoingLink::reconnect_now() {
  if (connection_ == nullptr) {
    pause_ms_ = kFirstPauseMs;
    redial_.stop();
    dial();
  }
}

void OutgoingLink::match_peer(bool has_tls, bool has_secret) {
  // A plain link that is still in its handshake would otherwise stay plain.
  const bool lacks_tls = has_tls && tls_ == nullptr && context_.tls != nullptr;
  if (lacks_tls || (up_ && has_secret && !is_proven_)) {
    renew();
  } else {
    reconnect_now();
  }
}

void OutgoingLink::connected() {
  const std::string binding = tls_ != nullptr ? tls_->binding() : "";
  if (tls_ != nullptr && binding.empty() && !context_.requires_tls()) {
    return fail_for_mismatch(kUnboundSession);
  }
  if (context_.secret.empty()) {
    begin();
    return;
  }
  handshake_ = context_.new_handshake(binding);
  reader_.emplace(peer::LinkHandshake::kPayloadBytesMax);
  connect_timer_.start(kHandshakeMsMax);
  if (context_.is_secret_optional) {
    // A peer without a secret would stay silent. It answers an empty challenge with an empty
    // welcome.
    std::string question;
    peer::encode_frame(peer::FrameKind::kChallenge, {}, {}, &question);
    if (connection_->send(question) != question.size()) {
      fail();
    }
  }
}

void OutgoingLink::receive_without_secret(std::string_view input) {
  const size_t missing = LinkContext::kChallengeFrameBytes - ignored_challenge_.size();
  if (missing != 0 && (!ignored_challenge_.empty() || input.front() != peer::kCredit)) {
    ignored_challenge_.append(input.substr(0, missing));
    if (input.size() < missing) {
      return;
    }
    if (!peer::LinkHandshake::offer_in(
             std::string_view(ignored_challenge_).substr(peer::kFrameHeaderBytes))
             .has_optional_secret) {
      return fail_for_mismatch(
          "a peer requires a cluster-secret, but this node has none. Give it the secret or, if the "
          "cluster is getting its first one, restart the peer with 'cluster-secret-alternate none' "
          "until all nodes have it");
    }
    input.remove_prefix(missing);
  }
  if (!input.empty()) {
    wan_ ? take_credits(input) : fail();
  }
}

std::span<char> OutgoingLink::read_buffer() {
  return reader_ && !wan_ ? reader_->writable(LinkContext::kHandshakeReadBytes)
                          : std::span<char>(credits_);
}

void OutgoingLink::received(size_t bytes) {
  if (!reader_) {
    return receive_without_secret({credits_, bytes});
  }
  if (wan_) {
    return take_credits({credits_, bytes});
  }
  reader_->commit(bytes);
  peer::Frame frame;
  peer::FrameStatus status = peer::FrameStatus::kFrame;
  while ((status = reader_->next(&frame)) == peer::FrameStatus::kFrame) {
    // Two nodes that have TLS always get a TLS session with a channel binding. The peer offers TLS
    // only on a connection without one, and the proofs cover that offer, so it cannot be removed.
    if (frame.header.kind == peer::FrameKind::kChallenge && context_.tls != nullptr &&
        peer::LinkHandshake::offer_in(frame.payload).has_tls) {
      return fail_authentication(
          "the link was downgraded, or TLS failed although the peer offers it");
    }
    if (!handle_handshake_frame(frame)) {
      fail_authentication("the peer has a different cluster-secret, or none");
      return;
    }
  }
  if (status == peer::FrameStatus::kError) {
    fail_authentication(reader_->error_text());
  }
}

void OutgoingLink::drained() {
  if (connection_ == nullptr || !up_) {
    return;
  }
  for (int parts = 0; up_;) {
    finish_batch();
    while (queue_sent_ < queue_.size()) {
      const size_t taken = connection_->send(std::string_view(queue_).substr(queue_sent_));
      if (taken == 0) {
        return;
      }
      note_sent(taken);
    }
    clear_queue();
    if (is_window_closed()) {
      return;
    }
    if (!backlog_.empty() && !is_large_frames_turn()) {
      append_backlog();
      continue;
    }
    if (large_.empty() || resume_timer_.active()) {
      return;
    }
    if (parts++ == kPartsPerIteration) {
      return resume_timer_.start(0);
    }
    append_part();
  }
}

void OutgoingLink::note_sent(size_t bytes) {
  queue_sent_ += bytes;
  progress_us_ = io::Loop::mono_us();
  if (!wan_) {
    report_busy();  // On a WAN, only credits show that the queue is moving.
  }
}

void OutgoingLink::report_busy() {
  if (progress_us_ > busy_since_us_ + timing::kProgressIntervalUs && recipient_ != 0) {
    busy_since_us_ = progress_us_;
    context_.events.link_busy(recipient_);
    if (wan_) {
      report_large_progress();
    }
  }
}

bool OutgoingLink::is_large_frames_turn() const {
  return wan_ && was_backlog_last_ && !large_.empty() && !resume_timer_.active() &&
         backlog_removed_ >= large_positions_[large_positions_.size() - large_.frames().size()];
}

void OutgoingLink::append_backlog() {
  was_backlog_last_ = true;
  const size_t bytes_max = wan_ ? peer::kBatchPlainBytesMax : peer::kPartBytes;
  for (size_t bytes = 0; !backlog_.empty() && bytes < bytes_max; backlog_.pop_front()) {
    append(backlog_.front());
    bytes += backlog_.front().size();
    backlog_bytes_ -= backlog_.front().size();
    ++backlog_removed_;
  }
}

void OutgoingLink::closed(std::string_view reason) {
  if (reason == io::kConnectionRefused) {
    context_.events.link_refused(address_);
  } else if (tls_ != nullptr && !up_ && !handshake_ && !context_.requires_tls() &&
             (reason == tls::kPeerWithoutTls || !context_.requires_secret())) {
    // A peer without TLS sends its challenge and hangs up, or only hangs up if it has no secret.
    return dial(/*tries_tls=*/false);
  }
  if (reason == tls::kPeerWithoutTls) {
    fail_for_mismatch(kPeerLacksTls);
  } else if (reason.starts_with("TLS:")) {
    fail_for_mismatch(reason);
  } else if (reason.starts_with("TLS")) {
    fail_authentication(reason);
  } else if (reader_ && !up_) {
    fail_authentication(
        "the peer disconnected during authentication; check that the cluster-secret matches");
  } else {
    fail();
  }
}

bool OutgoingLink::admit(size_t bytes, size_t waiting, size_t waiting_max, bool ignores_limit) {
  used_us_ = io::Loop::mono_us();
  if (connection_ == nullptr) {
    ++context_.metrics.frames_dropped;
    return false;
  }
  if (queue_.size() == queue_sent_ && large_.empty() && backlog_.empty()) {
    progress_us_ = used_us_;
    busy_since_us_ = wan_ ? busy_since_us_ : used_us_;
  } else if (waiting != 0 && waiting + bytes > waiting_max && !ignores_limit) {
    ++context_.metrics.frames_dropped;
    if (used_us_ > progress_us_ + context_.stuck_us_max) {
      fail();
    }
    return false;
  }
  ++context_.metrics.frames_sent;
  context_.metrics.bytes_sent += wan_ ? 0 : bytes;  // Batches are counted after compression.
  return true;
}

void OutgoingLink::dial(bool tries_tls) {
  const io::SocketAddress remote{address_.host, address_.port};
  if (context_.tls != nullptr && tries_tls) {
    auto secure = tls::TlsConnection::dial(context_.loop, context_.local_host, remote, *this,
                                           *context_.tls, LinkContext::kChallengeFrameBytes);
    tls_ = secure.get();
    connection_ = std::move(secure);
  } else {
    tls_ = nullptr;
    connection_ = io::TcpConnection::dial(context_.loop, context_.local_host, remote, *this);
  }
  if (connection_ == nullptr) {
    redial_later();
  } else if (const RemotePeer* member = context_.find_remote(address_)) {
    // A new attempt finds a healed WAN sooner than TCP's retransmissions would.
    constexpr uint64_t kHandshakeRoundTrips = 4;
    connect_timer_.start((is_reconnecting_ ? kReconnectMsMax : kHandshakeMsMax) +
                         kHandshakeRoundTrips * member->distance_us / 1000);
  }
}

bool OutgoingLink::handle_handshake_frame(const peer::Frame& frame) {
  if (up_) {
    return false;
  }
  if (frame.header.kind == peer::FrameKind::kWelcome) {
    is_proven_ = handshake_->accepts(frame.payload);
    if (is_proven_) {
      mac_.emplace(handshake_->frame_mac());
    } else if (!frame.payload.empty() || !context_.is_secret_optional) {
      return false;
    }
    begin();
    return true;
  }
  const auto answer = frame.header.kind == peer::FrameKind::kChallenge
                          ? handshake_->answer(frame.payload)
                          : std::nullopt;
  if (!answer) {
    return false;
  }
  std::string reply;
  peer::encode_frame(peer::FrameKind::kAnswer, {}, *answer, &reply);
  return connection_->send(reply) == reply.size();
}

void OutgoingLink::begin() {
  up_ = true;
  busy_since_us_ = io::Loop::mono_us();
  pause_ms_ = kFirstPauseMs;
  connect_timer_.stop();
  const std::string gathered = std::exchange(queue_, {});
  append(hello_frame());
  adapt_to_site();
  for (std::string_view rest = gathered; !rest.empty();) {
    const peer::FrameHeader header = peer::header_of(rest);
    const size_t size = peer::kFrameHeaderBytes + header.payload_bytes;
    if (wan_ && header.kind != peer::FrameKind::kMembership) {
      backlog_bytes_ += backlog_.emplace_back(rest.substr(0, size)).size();
    } else {
      append(rest.substr(0, size));
    }
    rest.remove_prefix(std::min(size, rest.size()));
  }
  if (!std::exchange(is_reconnecting_, false)) {
    context_.events.link_up(address_);
  }
  drained();
}

void OutgoingLink::report_large_progress() {
  for (const peer::LargeFrame& frame : large_.frames()) {
    context_.events.note_frame_progress(frame.id);
    context_.events.note_key_progress(frame.key_hash);
    if (frame.is_relayed) {
      context_.events.note_key_progress(frame.id);
    }
    if (frame.size() >= LargeValueThrottle::kValueBytesMin) {
      context_.events.note_key_progress(kVeryLargeProgressId);
    }
  }
}

void OutgoingLink::append_part() {
  was_backlog_last_ = false;
  report_large_progress();
  const bool may_pause = std::ranges::all_of(large_.frames(), [](const peer::LargeFrame& frame) {
    return frame.size() >= LargeValueThrottle::kValueBytesMin &&
           core::TableId::kind_of(frame.id) != core::IdKind::kLog;
  });
  size_t bytes = peer::kPartBytes / LargeValueThrottle::kChecksumCostDivisor;
  if (large_.is_ready()) {
    std::string part;
    large_.next_part(&part, wan_ || (may_pause && is_throttled_) ? LargeValueThrottle::kChunkBytes
                                                                 : peer::kPartBytes);
    append(part);
    bytes = part.size();
  }
  const uint64_t pause_ms = may_pause ? context_.events.large_pause_ms(bytes) : 0;
  is_throttled_ = pause_ms != 0;
  if (is_throttled_) {
    resume_timer_.start(pause_ms);
  }
}

void OutgoingLink::append(std::string_view frame) {
  if (queue_sent_ > queue_.size() / 2) {
    // The queue of a busy link may never become empty, so discard the sent part here.
    queue_.erase(0, std::exchange(queue_sent_, 0));
  }
  if (wan_) {
    return wan_->batches.add(frame);
  }
  queue_.append(frame);
  if (mac_) {
    const peer::FrameMac::Tag tag = mac_->next_tag(frame);
    queue_.append(tag.data(), tag.size());
  }
}

void OutgoingLink::on_connect_timeout() {
  if (handshake_) {
    fail_authentication(
        "the peer did not complete the cluster-secret handshake in time. If it is not stalled, it "
        "has 'tls-peers yes' or no secret, and its log says what to change");
  } else {
    fail();
  }
}

void OutgoingLink::fail_authentication(std::string_view why) {
  ++context_.metrics.unproven_links;
  context_.log_rejection({address_.host, address_.port}, why);
  fail();
}

void OutgoingLink::fail_for_mismatch(std::string_view why) {
  context_.note_mismatch(why);
  fail_authentication(why);
}

void OutgoingLink::fail() {
  const uint64_t now_us = io::Loop::mono_us();
  is_reconnecting_ = up_ && now_us > reconnected_us_ + kReconnectAgainUs;
  disconnect();
  if (is_reconnecting_) {
    large_.restart_front();
    reconnected_us_ = now_us;
    connect_timer_.start(kReconnectMsMax);
    dial();
  } else {
    large_.clear();
    redial_later();
    context_.events.link_down(address_);
  }
}

void OutgoingLink::disconnect() {
  renew_timer_.stop();
  connection_.reset();
  tls_ = nullptr;
  is_proven_ = false;
  ignored_challenge_.clear();
  connect_timer_.stop();
  handshake_.reset();
  mac_.reset();
  wan_.reset();
  reader_.reset();
  up_ = false;
  clear_queue();
  backlog_removed_ += backlog_.size();
  backlog_.clear();
  backlog_bytes_ = 0;
}

void OutgoingLink::renew() {
  if (connection_ == nullptr) {
    return reconnect_now();
  }
  // A credit that arrived after the socket was closed would reset the connection and discard data.
  const bool has_batches =
      wan_ && (wan_->batches.pending_bytes() != 0 || wan_->window.awaits_credit());
  if (!up_ || !queue_.empty() || !large_.empty() || connection_->draining() || has_batches) {
    return renew_timer_.start(kRenewCheckMs);
  }
  // The kernel still delivers what it has accepted, and new frames are queued during the handshake.
  const std::deque<std::string> waiting = std::exchange(backlog_, {});
  disconnect();
  for (const std::string& frame : waiting) {
    append(frame);
  }
  is_reconnecting_ = true;
  dial();
  connect_timer_.start(kHandshakeMsMax);
}

void OutgoingLink::redial_later() {
  redial_.start(pause_ms_ / 2 + io::random_number() % (pause_ms_ / 2 + 1));
  pause_ms_ = std::min(pause_ms_ * 2, kPauseMsMax);
}

void OutgoingLink::clear_queue() {
  queue_sent_ = 0;
  queue_.clear();
  if (queue_.capacity() > LinkContext::kRetainedBytes) {
    queue_.shrink_to_fit();
  }
}

}  // namespace kindred::peers
