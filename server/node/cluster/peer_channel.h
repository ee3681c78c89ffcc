#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replication/survey/surveys.h"
#include "server/node/cluster/stall_watchdog.h"
#include "server/node/node_context.h"
#include "server/peers/peer_links.h"

namespace kindred::node {

/// Sends frames to other nodes by node ID. It owns the links and the node's surveys, and knows the
/// peers' addresses. Use it on the main thread.
class PeerChannel final : public worker::PeerSender {
 public:
  /// Limits the size of the per-peer tables, because nodes that are not cluster members can add
  /// entries to them too.
  static constexpr size_t kPeersKnownMax = 4096;

  explicit PeerChannel(const NodeContext& context);

  void open(peers::PeerLinkEvents& events);
  /// Enables progress reports to the peers. Call this just before the main loop runs.
  void start() {
    is_running_ = true;
    update_watchdog();
  }
  void close();
  /// Passes the configured cluster secrets to the links, if they are open.
  void apply_secrets();
  /// With `is_required`, every peer must prove the cluster secret. A node without one accepts none.
  void require_secret(bool is_required);
  bool refuses_all_peers() const { return !unknowable_secret_.empty(); }
  /// Call this after changing the links' identity.
  void update_watchdog();
  /// Returns the links, which exist between open() and close().
  peers::PeerLinks& links() { return *links_; }
  /// See PeerLinks::mismatch().
  std::string link_mismatch() const;
  survey::Surveys& surveys() { return surveys_; }

  void set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster, NodeId self);
  /// Passes a member's measured round-trip time to its link.
  void set_distance(NodeId member, uint64_t distance_us);
  /// Returns the bytes exchanged with a member, or zeros if it is in this node's data centre.
  metrics::WanTraffic wan_traffic(NodeId member) const;
  /// Returns whether frames with this hello are meant for this node, and do not merely claim to
  /// come from a member. If so, it remembers where to reply, because a new member may send requests
  /// before this node has a cluster configuration that lists it.
  [[nodiscard]] bool admit(const peer::LinkHello& from);
  /// Returns a peer's address, or null if it is unknown.
  const membership::Address* peer_address_of(NodeId peer) const;

  NodeId self_id() const { return self_; }
  /// Returns the cluster configuration, or null if the node has not joined a cluster.
  std::shared_ptr<const membership::ClusterConfig> cluster_config() const {
    return cluster_config_;
  }
  /// Returns the cluster identity to put in outgoing frames.
  peer::FrameOrigin origin() const;
  void send_frame(NodeId to, std::string_view frame) override;
  void send_large(NodeId to, peer::LargeFrame frame) override;
  void send_progress_notice(NodeId waiter, MessageId id) override;
  void note_key_progress(uint64_t key_hash) override;
  void report_busy() override;
  /// Notifies both ends that the link to `peer` is working through a backlog.
  void report_busy_link(NodeId peer);
  /// Notifies all workers that `node` is busy.
  void note_busy(NodeId node);

 private:
  /// Prepares the link to a peer and returns its address, or null if nothing can be sent.
  const membership::Address* route_to(NodeId peer);
  void update_remote_peers();
  void send_survey(std::span<const NodeId> nodes, survey::Message message);
  void wake_surveys(uint64_t deadline_us);

  const NodeContext& context_;
  std::optional<peers::PeerLinks> links_;
  std::optional<StallWatchdog> watchdog_;  // It starts when the cluster gets a second member.
  std::map<NodeId, membership::Address> peer_addresses_;
  std::map<NodeId, uint64_t> distances_us_;
  std::shared_ptr<const membership::ClusterConfig> cluster_config_;
  std::string unknowable_secret_;  // Replaces a cluster secret that is required but missing.
  bool is_secret_required_ = false;
  NodeId self_ = 0;
  uint64_t reported_busy_us_ = 0;
  std::atomic<bool> is_running_{false};  // True while worker 0 accepts tasks.
  survey::Surveys surveys_;
  io::Timer survey_timer_{context_.workers.main_loop(),
                          [this] { surveys_.tick(io::Loop::mono_us()); }};
};

}  // namespace kindred::node
