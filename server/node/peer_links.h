#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/peer/frame.h"
#include "protocol/peer/large_frame.h"
#include "protocol/peer/part_reader.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"
#include "server/metrics/peer_link_metrics.h"
#include "server/node/peer_messages.h"
#include "server/tls/tls_context.h"

namespace kindred {

/// Receives frames and events from the peer links. Callbacks must not destroy the links.
class PeerLinkEvents {
 public:
  virtual ~PeerLinkEvents() = default;
  /// These two callbacks report that an outgoing link was established, or that it broke or failed
  /// to connect.
  virtual void link_up(const Address& address) = 0;
  virtual void link_down(const Address& address) = 0;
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
  [[nodiscard]] virtual bool frame_arrived(const LinkHello& from, const Frame& frame) = 0;
  /// Delivers a frame that was reassembled from parts. Keep a reference to `assembled` to use the
  /// payload after the call.
  [[nodiscard]] virtual bool large_frame_arrived(
      const LinkHello& from, const Frame& frame,
      const boost::intrusive_ptr<ByteBlock>& /*assembled*/) {
    return frame_arrived(from, frame);
  }
  /// Reports that a link is being closed because of invalid input or failed authentication.
  virtual void frame_rejected(const std::string& from, std::string_view why) = 0;
};

/// The node's connections to other nodes. Links are one-way: a node sends over the link that it
/// opens to each peer, and receives over the links that peers open. Broken links reconnect with
/// exponential backoff. This class runs on worker 0's thread.
class PeerLinks {
 public:
  /// The queue limits for a slow peer, beyond which frames are dropped. Frames above kPartBytes
  /// have their own queue and limit, and are sent in parts. Small frames can overtake them, so a
  /// liveness probe never waits behind a large value.
  static constexpr size_t kQueuedBytesMax = size_t{64} << 20;
  static constexpr size_t kLargeBytesMax = size_t{1} << 30;
  /// A link with a full queue is closed if it makes no progress for this long.
  static constexpr uint64_t kStuckUsMax = 5'000'000;
  /// An incoming link is closed if it stalls for this long in the middle of a frame. The limit is
  /// short, so that the peer can reconnect before the failure detector marks it as down.
  static constexpr uint64_t kStallMsMax = 800;

  /// Outgoing connections originate from `local_host`. `events` must outlive this object.
  PeerLinks(Loop& loop, std::string local_host, PeerLinkEvents& events,
            uint64_t stuck_us_max = kStuckUsMax);
  ~PeerLinks();
  PeerLinks(const PeerLinks&) = delete;
  PeerLinks& operator=(const PeerLinks&) = delete;

  /// Requires both ends of each link to prove that they know `secret`, and authenticates every
  /// frame. Call this before any link is opened. An empty secret disables authentication.
  void set_secret(std::string secret) { secret_ = std::move(secret); }
  /// Enables mutual TLS for new links, or disables it if `tls` is null.
  void set_tls(std::shared_ptr<const TlsContext> tls) { tls_ = std::move(tls); }
  /// Sets the hello message that starts every link, and sends it on the established links.
  void set_hello(const LinkHello& hello);
  /// Rejects data frames from any other cluster from now on.
  void set_cluster(ClusterId cluster_id);
  /// Sends a complete frame, including its header and checksum, connecting first if there is no
  /// link yet. Delivery is not guaranteed. In particular, frames are dropped while a link is
  /// waiting to reconnect.
  void send(const Address& to, std::string_view frame);
  /// Sends a frame larger than kPartBytes without copying it.
  void send_large(const Address& to, LargeFrame frame);
  /// Drops the large frames queued for a node that is considered down. The node receives the
  /// dropped writes later through hinted handoff.
  void drop_large(const Address& to);
  /// Takes ownership of a socket accepted on the peer port.
  void serve(int socket);
  /// Closes idle outgoing links and incoming links that never identified themselves. Call this
  /// periodically.
  void forget_unused();

  const PeerLinkMetrics& metrics() const { return metrics_; }

 private:
  class Outgoing;
  class Incoming;
  static constexpr uint64_t kStallCheckMs = 100;
  static constexpr size_t kHandshakeReadBytes = 1024;
  static constexpr size_t kRetainedBytes = 1 << 20;  // Idle buffers above this size are shrunk.
  static constexpr uint64_t kGreetingUsMax = 5'000'000;
  /// The maximum number of incoming links that have not identified themselves yet.
  static constexpr size_t kUnidentifiedMax = 256;

  Outgoing& link_to(const Address& to);
  void log_rejection(const SocketAddress& from, std::string_view why);
  void drop_unidentified(uint64_t now_us);
  void watch_for_stalls();
  void drop_stalled();

  Loop& loop_;
  const std::string local_host_;
  const uint64_t stuck_us_max_;
  PeerLinkEvents& events_;
  ClusterId cluster_id_ = 0;
  std::string secret_;
  std::shared_ptr<const TlsContext> tls_;
  std::string hello_frame_;
  std::map<Address, std::unique_ptr<Outgoing>> outgoing_;
  std::list<std::unique_ptr<Incoming>> incoming_;
  /// The received parts of a peer's last interrupted large frame, kept so that the transfer can
  /// resume.
  struct Kept {
    PartialFrame parts;
    uint64_t since_us = 0;
  };
  static constexpr uint64_t kKeptUsMax = 60'000'000;
  std::map<Address, Kept> kept_;
  Timer stall_check_;  // Active while any link has a partially received frame.
  PeerLinkMetrics metrics_;
  /// The time at which each pair of host and rejection reason was last logged.
  std::map<std::pair<std::string, std::string>, uint64_t> logged_us_;
  /// The state of a simple random generator for reconnect jitter.
  uint64_t jitter_ = 0x9e3779b97f4a7c15;
};

}  // namespace kindred
