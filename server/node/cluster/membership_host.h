#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/peer/control/peer_messages.h"
#include "replication/membership/membership.h"
#include "server/io/random_number.h"
#include "server/metrics/gossip_count.h"
#include "server/node/cluster/host_names.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/node_record_writer.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Receives the membership events that concern the rest of the node.
class MembershipListener {
 public:
  virtual ~MembershipListener() = default;
  /// Reports a new cluster configuration. `before` is null for the first one after startup.
  virtual void cluster_changed(const membership::ClusterConfig* before,
                               bool replicas_bootstrapping) = 0;
  virtual void alive_changed(NodeId member, bool is_up) = 0;
  virtual void distance_changed(NodeId member, uint64_t distance_us) = 0;
  /// Called after each input to the state machine, once the node has joined a cluster.
  virtual void membership_stepped() = 0;
  virtual void left(std::string_view why, bool restarts_empty) = 0;
  virtual void fatal(std::string_view text) = 0;
};

/// Runs the Membership state machine, and connects it to the clock, the disk and the peer links.
class MembershipHost final : public worker::ReplicaEvents, private membership::MembershipPorts {
 public:
  MembershipHost(const NodeContext& context, PeerChannel& channel, NodeRecordWriter& record_writer,
                 MembershipListener& listener);

  /// Starts the membership protocol, after waiting up to a second for DNS names to resolve.
  void start(membership::NodeRecord record);
  void announce_stop() { membership_.announce_stop(); }
  const membership::Membership& state() const { return membership_; }
  const metrics::GossipCount& gossip() const { return gossip_; }

  /// Handles a membership frame. Returns false if it is malformed.
  bool receive(const peer::LinkHello& from, std::string_view payload);
  void link_changed(const membership::Address& address, bool is_up);
  void link_refused(const membership::Address& address) {
    membership_.link_refused(address, local_time());
  }
  void note_busy(NodeId member) { membership_.note_busy(member, local_time()); }
  void set_bootstrapped(bool is_bootstrapped) {
    membership_.set_bootstrapped(is_bootstrapped, local_time());
  }
  /// Applies the directives that CONFIG SET can change.
  void apply_config();

  /// Implements the RING subcommands that stage, commit or discard membership changes.
  void change_ring(const membership::RingChange& change, membership::ChangeDone done);
  /// Proposes a change to the cluster configuration.
  void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done);
  /// Calls `done` once all workers of all live members use version `epoch` of the cluster
  /// configuration, or after the request timeout.
  void once_known(uint64_t epoch, std::function<void()> done);
  /// Implements FLUSHALL, FLUSHDB and SWAPDB.
  void flush(membership::DatabaseChange change, membership::FlushCoordinator::Done done);
  void clear_gossip();

  void replicas_changed() override;
  void report_replica_progress(uint8_t worker, membership::MemberProgress progress) override;
  void fetch_config_from(NodeId holder) override;

 private:
  static membership::LocalTime local_time() { return {io::Loop::mono_us(), io::Loop::unix_ms()}; }
  membership::Address announced(uint16_t announce_port, uint16_t port) const;
  membership::MembershipConfig membership_config() const;
  void names_changed();
  bool is_missing_members() const;
  void update_hello();
  void tick();
  void after_step();

  void send(const membership::Address& to, const membership::MembershipMessage& message) override;
  void persist(const membership::NodeRecord& record, Synced synced) override;
  void installed(std::shared_ptr<const membership::ClusterConfig> cluster, NodeId self,
                 bool replicas_bootstrapping) override;
  void addresses_changed(std::shared_ptr<const membership::ClusterConfig> cluster) override {
    channel_.set_cluster(std::move(cluster), channel_.self_id());
  }
  void collect_stamp(const std::vector<NodeId>& absent, StampCollected done) override;
  void alive_changed(NodeId member, bool is_up) override { listener_.alive_changed(member, is_up); }
  void distance_changed(NodeId member, uint64_t distance_us) override {
    listener_.distance_changed(member, distance_us);
  }
  void left(std::string_view why, bool restarts_empty) override {
    listener_.left(why, restarts_empty);
  }
  void fatal(std::string_view text) override { listener_.fatal(text); }
  void log(membership::LogLevel level, std::string_view text) override {
    level == membership::LogLevel::kWarning  ? context_.log.warning(text)
    : level == membership::LogLevel::kDetail ? context_.log.detail(text)
                                             : context_.log.notice(text);
  }
  uint64_t random() override { return io::random_number(); }

  const NodeContext& context_;
  PeerChannel& channel_;
  NodeRecordWriter& record_writer_;
  MembershipListener& listener_;
  HostNames names_{context_, [this] { names_changed(); }, [this] { return is_missing_members(); }};
  std::optional<membership::NodeRecord> loaded_record_;  // Present until `membership_` starts.
  membership::Membership membership_{membership_config(), *this};
  io::Timer timer_{context_.workers.main_loop(), [this] { tick(); }};
  /// Link up (true) and down (false) events that have not been passed to `membership_` yet. They
  /// are queued because they can occur during a call into `membership_`.
  std::vector<std::pair<membership::Address, bool>> link_changes_;
  uint64_t links_swept_us_ = 0;
  uint64_t links_stalled_us_ = 0;
  metrics::GossipCount gossip_;
  std::vector<membership::MemberProgress> worker_progress_;
};

}  // namespace kindred::node
