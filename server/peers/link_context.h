#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/peer/control/peer_messages.h"
#include "protocol/peer/framing/frame_reader.h"
#include "protocol/peer/framing/large_frame.h"
#include "server/io/tcp.h"
#include "server/metrics/peer_link_metrics.h"
#include "server/tls/tls_context.h"

namespace kindred::peers {

/// Receives frames and events from the peer links. Callbacks must not destroy the links.
class PeerLinkEvents {
 public:
  virtual ~PeerLinkEvents() = default;
  /// These two callbacks report that an outgoing link was established, or that it broke or failed
  /// to connect.
  virtual void link_up(const membership::Address& address) = 0;
  virtual void link_down(const membership::Address& address) = 0;
  /// Reports that nothing listens at the address. This is never called from within a send.
  virtual void link_refused(const membership::Address& /*address*/) {}
  /// Reports periodically that frames for `peer` are queued and the queue is moving. This may be
  /// called from within a send.
  virtual void link_busy(NodeId /*peer*/) {}
  /// Reports that the large frame of message `id` is making progress, so that its request does not
  /// time out. This is also called while the frame is queued behind another one that is being sent.
  virtual void note_frame_progress(MessageId /*id*/) {}
  /// Reports progress on an outgoing large frame, identified by LargeFrame::key_hash.
  virtual void note_key_progress(uint64_t /*key_hash*/) {}
  /// Returns the milliseconds to pause after sending `bytes` of a very large frame. See
  /// LargeValueThrottle::pause_ms().
  virtual uint64_t large_pause_ms(size_t /*bytes*/) { return 0; }
  /// Delivers a verified frame other than kHello. The payload is valid only during the call. Return
  /// false if it is malformed, which closes the link.
  [[nodiscard]] virtual bool frame_arrived(const peer::LinkHello& from,
                                           const peer::Frame& frame) = 0;
  /// Delivers a frame that was reassembled from parts. Keep a reference to `assembled` to use the
  /// payload after the call.
  [[nodiscard]] virtual bool large_frame_arrived(
      const peer::LinkHello& from, const peer::Frame& frame,
      const boost::intrusive_ptr<ByteBlock>& /*assembled*/) {
    return frame_arrived(from, frame);
  }
  /// Reports that a link is being closed because of invalid input or failed authentication.
  virtual void frame_rejected(const std::string& from, std::string_view why) = 0;
};

inline constexpr std::string_view kPeerLacksTls =
    "this node has 'tls-peers yes', but a peer has no TLS. To turn on TLS node by node, set "
    "'tls-peers optional' here and then on the other nodes, and 'yes' only after that";
inline constexpr std::string_view kUnboundSession =
    "a peer's TLS session has no channel binding, as with release 1.0. Set 'tls-peers yes' on this "
    "node";

/// A member in another data centre.
struct RemotePeer {
  uint64_t distance_us = 0;
  metrics::WanTraffic traffic{};
};

/// The limits, settings and counters that all links of a node share.
struct LinkContext {
  /// The queue limits for a slow peer, beyond which frames are dropped. Frames above kPartBytes
  /// have their own queue and limit, and are sent in parts. Small frames can overtake them, so a
  /// liveness probe never waits behind a large value.
  static constexpr size_t kQueuedBytesMax = size_t{64} << 20;
  static constexpr size_t kLargeBytesMax = size_t{1} << 30;
  /// A link accepts this many large frames even beyond `queue_budget_bytes`, so that one very large
  /// value does not cause the frames behind it to be dropped.
  static constexpr size_t kLargeFramesMin = 24;
  /// A link with a full queue is closed if it makes no progress for this long.
  static constexpr uint64_t kStuckUsMax = 5'000'000;
  /// An incoming link is closed if it stalls for this long in the middle of a frame. The limit is
  /// short, so that the peer can reconnect before the failure detector marks it as down.
  static constexpr uint64_t kStallMsMax = 800;

  static constexpr uint64_t kStallCheckMs = 100;
  static constexpr size_t kHandshakeReadBytes = 1024;
  static constexpr size_t kChallengeFrameBytes =
      peer::kFrameHeaderBytes + peer::LinkHandshake::kChallengeBytes;
  static constexpr size_t kRetainedBytes = 1 << 20;  // Idle buffers above this size are shrunk.

  /// The received parts of a peer's last interrupted large frame, kept so that the transfer can
  /// resume.
  struct InterruptedFrame {
    peer::PartialFrame parts;
    uint64_t since_us = 0;
  };

  /// Logs a rejected link. Messages are rate-limited per host and reason, so that retries cannot
  /// flood the log.
  void log_rejection(const io::SocketAddress& from, std::string_view why) {
    constexpr uint64_t kLogAgainUs = 600'000'000;
    constexpr size_t kLoggedMax = 1024;
    const uint64_t now_us = io::Loop::mono_us();
    if (logged_us.size() >= kLoggedMax) {
      logged_us.clear();
    }
    uint64_t& last_us = logged_us[{from.host, std::string(why)}];
    if (last_us == 0 || now_us > last_us + kLogAgainUs) {
      last_us = now_us;
      events.frame_rejected(io::to_text(from), why);
    }
  }

  /// Remembers why the settings of this node and a peer rule out a link.
  void note_mismatch(std::string_view why) {
    mismatch = why;
    mismatch_us = io::Loop::mono_us();
  }

  /// Returns the member at an address if it is in another data centre, and otherwise null.
  RemotePeer* find_remote(const membership::Address& address) {
    const auto found = remote_peers.find(address);
    return found != remote_peers.end() ? &found->second : nullptr;
  }

  bool requires_tls() const { return tls != nullptr && tls->verifies(); }
  bool requires_secret() const { return !secret.empty() && !is_secret_optional; }
  /// Begins a handshake. `binding` is the TLS channel binding, or empty. It is appended to the
  /// secrets, so that a man in the middle cannot relay the proofs between two TLS sessions.
  peer::LinkHandshake new_handshake(const std::string& binding, peer::LinkOffer offer = {}) const {
    return peer::LinkHandshake(bound(secret, binding), bound(alternate_secret, binding), offer);
  }
  static std::string bound(const std::string& secret, const std::string& binding) {
    return secret.empty() ? "" : secret + binding;
  }

  io::Loop& loop;
  const std::string local_host;
  const uint64_t stuck_us_max;
  PeerLinkEvents& events;
  membership::ClusterId cluster_id = 0;
  size_t queue_budget_bytes = SIZE_MAX;  // Lowers both queue limits of each link.
  std::string secret{};
  std::string alternate_secret{};   // A second valid secret, or empty.
  bool is_secret_optional = false;  // Whether peers without any secret are accepted too.
  std::shared_ptr<const tls::TlsContext> tls{};
  peer::LinkHello hello{};
  std::map<membership::Address, InterruptedFrame> interrupted{};
  std::map<membership::Address, RemotePeer> remote_peers{};
  metrics::PeerLinkMetrics metrics{};
  /// The time at which each pair of host and rejection reason was last logged.
  std::map<std::pair<std::string, std::string>, uint64_t> logged_us{};
  std::string mismatch{};
  uint64_t mismatch_us = 0;
};

}  // namespace kindred::peers
