#pragma once

#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/peers/link_context.h"
#include "server/peers/outgoing_link.h"

namespace kindred::peers {

class IncomingLink;

/// Everything by which a node identifies and authenticates itself on a link.
struct LinkIdentity {
  peer::LinkHello hello;
  std::string secret;
  std::string alternate_secret;
  bool is_secret_optional = false;
  std::shared_ptr<const tls::TlsContext> tls;

  bool operator==(const LinkIdentity&) const = default;
};

/// The node's connections to other nodes. Links are one-way: a node sends over the link that it
/// opens to each peer, and receives over the links that peers open. Broken links reconnect with
/// exponential backoff. Use it only on the thread of its event loop.
class PeerLinks {
 public:
  /// Outgoing connections originate from `local_host`. `events` must outlive this object.
  PeerLinks(io::Loop& loop, std::string local_host, PeerLinkEvents& events,
            uint64_t stuck_us_max = LinkContext::kStuckUsMax);
  ~PeerLinks();

  /// Requires both ends of each link to prove that they know `secret` or `alternate`, and
  /// authenticates every frame. An empty `secret` disables authentication. If the secrets change,
  /// outgoing links reconnect without losing frames, and incoming links that proved neither secret
  /// are closed. With `is_optional`, links to and from peers that have no secret work too.
  void set_secret(const std::string& secret, const std::string& alternate = "",
                  bool is_optional = false);
  /// Limits the bytes that each link queues for a slow peer.
  void set_queue_budget(size_t bytes) { context_.queue_budget_bytes = bytes; }
  /// Enables TLS, or disables it if `tls` is null. Unless the context verifies certificates, links
  /// to and from peers without TLS work too. Links adapt as they do to new secrets.
  void set_tls(std::shared_ptr<const tls::TlsContext> tls);
  /// Sets the hello message that starts every link, and sends it on the established links.
  void set_hello(const peer::LinkHello& hello);
  LinkIdentity identity() const {
    return {context_.hello, context_.secret, context_.alternate_secret, context_.is_secret_optional,
            context_.tls};
  }
  void set_identity(const LinkIdentity& identity);
  /// Rejects data frames from any other cluster from now on.
  void set_cluster(membership::ClusterId cluster_id);
  /// Lists the addresses of the members in other data centres, each with its round-trip time. Links
  /// to them carry compressed batches.
  void set_remote_peers(const std::map<membership::Address, uint64_t>& distances_us);
  /// Declares for which node the next frames to an address are meant, so that any other node there
  /// ignores them. Returns false if they must not be sent.
  [[nodiscard]] bool set_recipient(const membership::Address& to, NodeId recipient) {
    return link_to(to).set_recipient(recipient);
  }
  /// Sends a complete frame, including its header and checksum, connecting first if there is no
  /// link yet. Delivery is not guaranteed. In particular, frames are dropped while a link is
  /// waiting to reconnect.
  void send(const membership::Address& to, std::string_view frame);
  /// Like send(), for a small frame that may overtake queued ones.
  void send_urgent(const membership::Address& to, std::string_view frame) {
    link_to(to).send(frame, /*is_urgent=*/true);
  }
  /// Sends a frame larger than kPartBytes without copying it.
  void send_large(const membership::Address& to, peer::LargeFrame frame) {
    link_to(to).send_large(std::move(frame));
  }
  /// Drops the large frames queued for a node that is considered down. The node receives the
  /// dropped writes later through hinted handoff.
  void drop_large(const membership::Address& to);
  /// Waits longer for the rest of a peer's frames, because it has reported that it is busy.
  void note_busy(NodeId peer);
  /// Takes ownership of a socket accepted on the peer port.
  void serve(int socket);
  /// Closes idle outgoing links. Call this periodically.
  void forget_unused();

  /// If a link has just failed because the TLS settings or secrets of its ends differ, returns the
  /// cause and its remedy. Otherwise the result is empty.
  std::string mismatch() const;
  const metrics::PeerLinkMetrics& metrics() const { return context_.metrics; }
  metrics::WanTraffic wan_traffic(const membership::Address& address) const {
    const auto found = context_.remote_peers.find(address);
    return found != context_.remote_peers.end() ? found->second.traffic : metrics::WanTraffic{};
  }

 private:
  friend class IncomingLink;

  static constexpr uint64_t kGreetingUsMax = 5'000'000;
  /// The maximum number of incoming links that have not identified themselves yet.
  static constexpr size_t kUnidentifiedMax = 256;

  OutgoingLink& link_to(const membership::Address& to);
  void drop_unidentified(uint64_t now_us);
  void drop_stalled();
  void renew_links();

  /// Returns the link to the address, or null if there is none.
  OutgoingLink* find_link_to(const membership::Address& to);
  /// Requests periodic calls of IncomingLink::has_stalled().
  void watch_for_stalls();
  void destroy(const IncomingLink& link);

  LinkContext context_;
  std::map<membership::Address, OutgoingLink> outgoing_;
  std::list<std::unique_ptr<IncomingLink>> incoming_;
  static constexpr uint64_t kKeptUsMax = 60'000'000;
  io::Timer stall_check_;  // Active while any link is unidentified or has a partial frame.
};

}  // namespace kindred::peers
