#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/peer/framing/large_frame.h"
#include "server/peers/link_context.h"
#include "server/peers/send_window.h"
#include "server/tls/tls_connection.h"

namespace kindred::peers {

/// A link opened by this node. It receives only the cluster-secret handshake and credits for
/// batches.
class OutgoingLink final : public io::TcpHandler {
 public:
  OutgoingLink(LinkContext& context, membership::Address address)
      : context_(context),
        address_(std::move(address)),
        redial_(context_.loop, [this] { dial(); }),
        resume_timer_(context_.loop, [this] { drained(); }),
        connect_timer_(context_.loop, [this] { on_connect_timeout(); }) {
    dial();
  }
  /// Urgent frames and membership frames overtake a backlog, so that a busy node does not appear to
  /// have failed.
  void send(std::string_view frame, bool is_urgent = false);
  void send_large(peer::LargeFrame frame);
  void drop_large();
  /// Declares for which node the following frames are meant. Returns false if they must be dropped,
  /// because large frames for another node are still queued.
  [[nodiscard]] bool set_recipient(NodeId recipient);
  /// If the link is established and leads to another data centre, switches it to compressed batches
  /// and updates its round-trip time.
  void adapt_to_site();
  /// Repeats the hello frame, if the link is established.
  void send_hello();
  void skip_to(const peer::ResumeOffset& offset) { large_.skip_to(offset); }
  /// Reports that the peer has opened a link to this node, and whether that uses TLS and the
  /// secret. This link reconnects if it is down or less protected than that one.
  void match_peer(bool has_tls, bool has_secret);
  /// Authenticates again on a new connection, as soon as no frame is waiting for the current one.
  void renew();
  bool is_unused(uint64_t now_us) const { return now_us > used_us_ + kUnusedUsMax; }
  bool up() const { return up_; }
  void connected() override;
  std::span<char> read_buffer() override;
  void received(size_t bytes) override;
  void drained() override;
  void closed(std::string_view reason) override;

 private:
  static constexpr uint64_t kFirstPauseMs = 50;
  static constexpr uint64_t kPauseMsMax = 1000;
  static constexpr uint64_t kUnusedUsMax = 10'000'000;
  static constexpr uint64_t kHandshakeMsMax = 3000;
  static constexpr uint64_t kRenewCheckMs = 5;
  static constexpr uint64_t kReconnectMsMax = 250;
  static constexpr uint64_t kReconnectAgainUs = 1'000'000;
  /// The number of parts of a large frame that are sent before yielding to other work on the event
  /// loop.
  static constexpr int kPartsPerIteration = 4;

  /// The state of a connection to another data centre.
  struct Wan {
    peer::BatchWriter batches;
    SendWindow window{};
  };

  void note_sent(size_t bytes);
  void report_busy();
  void report_large_progress();
  void send_batched(std::string_view frame, bool is_urgent);
  /// Moves the frames that were collected for a batch to `queue_`.
  void finish_batch();
  /// Returns true if only urgent frames may be sent until credits arrive or the link is renewed.
  bool is_window_closed() const;
  void take_credits(std::string_view credits);
  /// Returns true if the first large frame goes before `backlog_`. The backlog of a WAN may never
  /// empty, so the two take turns once the frames that were queued earlier have been sent.
  bool is_large_frames_turn() const;
  /// Moves the next frames from `backlog_` to `queue_`.
  void append_backlog();
  /// Decides whether a frame can be queued and updates the metrics. Returns false if it must be
  /// dropped. `waiting` is the number of bytes already in its queue.
  bool admit(size_t bytes, size_t waiting, size_t waiting_max, bool ignores_limit);
  /// Reconnects without waiting for the backoff.
  void reconnect_now();
  void dial(bool tries_tls = true);
  /// Handles input if this node has no secret. The input consists of credits, after the challenge
  /// of a peer whose secret is optional.
  void receive_without_secret(std::string_view input);
  std::string hello_frame() const;
  /// Processes one handshake frame. Returns false if the peer fails authentication.
  bool handle_handshake_frame(const peer::Frame& frame);
  /// Marks the link as up, then sends the hello frame followed by the queued frames.
  void begin();
  /// Queues the next part of a large frame, and pauses afterwards if the frame is throttled. A
  /// pause also delays the large frames queued behind it, so throttling applies only if all of them
  /// are very large. It never applies while a replicated log entry is queued, because the
  /// partition's other requests wait for that entry.
  void append_part();
  /// Queues a frame, followed by its authentication tag if a cluster secret is set.
  void append(std::string_view frame);
  void on_connect_timeout();
  void fail_authentication(std::string_view why);
  /// Fails because the peer's TLS settings or secret differ. Status reports then show the reason.
  void fail_for_mismatch(std::string_view why);
  /// Handles a connection failure. A healthy peer also closes the link if it receives a corrupt
  /// frame, so an established link is first reconnected immediately. It is reported as down only if
  /// that attempt fails too, or if it breaks again within a second.
  void fail();
  void disconnect();
  void redial_later();
  void clear_queue();

  LinkContext& context_;
  const membership::Address address_;
  NodeId recipient_ = 0;
  io::Timer redial_;
  io::Timer resume_timer_;  // Resumes sending a large frame after a pause.
  std::unique_ptr<io::Connection> connection_;
  tls::TlsConnection* tls_ = nullptr;  // The same object as `connection_`, if that uses TLS.
  bool up_ = false;
  /// True while reconnecting without having reported the link as down.
  bool is_reconnecting_ = false;
  uint64_t reconnected_us_ = 0;  // The time of the last immediate reconnect.
  uint64_t pause_ms_ = kFirstPauseMs;
  uint64_t used_us_ = io::Loop::mono_us();
  std::string queue_;
  size_t queue_sent_ = 0;
  /// The frames that wait behind a long `queue_`. They have no authentication tags yet, so other
  /// frames can overtake them.
  std::deque<std::string> backlog_;
  size_t backlog_bytes_ = 0;
  uint64_t backlog_removed_ = 0;  // The number of frames that have ever left `backlog_`.
  /// For each large frame, the value of `backlog_removed_` at which no earlier frame is waiting.
  /// The last entry belongs to the last frame of `large_`.
  std::deque<uint64_t> large_positions_;
  bool was_backlog_last_ = false;  // True if `backlog_` had its turn more recently than `large_`.
  /// The last time at which the queues were empty or were reported as busy.
  uint64_t busy_since_us_ = 0;
  peer::PartQueue large_;  // Large frames, which are sent only while `queue_` is empty.
  /// True if the throttle required a pause after the most recently sent part of a large frame.
  bool is_throttled_ = false;
  uint64_t progress_us_ = 0;  // The last time at which bytes were sent or the queues were empty.
  std::optional<Wan> wan_;
  io::Timer batch_timer_{context_.loop, [this] { drained(); }};
  char credits_[256];
  // The members below hold the state of the cluster-secret handshake.
  io::Timer connect_timer_;  // Limits the duration of a connection attempt.
  io::Timer renew_timer_{context_.loop, [this] { renew(); }};
  std::optional<peer::LinkHandshake> handshake_;
  std::optional<peer::FrameReader> reader_;
  std::string ignored_challenge_;
  bool is_proven_ = false;  // Whether the peer has proved that it knows the secret.
  /// Computes the authentication tags of outgoing frames. It is present once the peer has
  /// authenticated, until `wan_` takes it over.
  std::optional<peer::FrameMac> mac_;
};

}  // namespace kindred::peers
