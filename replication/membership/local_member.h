#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "replication/membership/gossip/liveness.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// The state that the components of Membership share: this node's identity and persistent state
/// (the node record), its installed cluster configuration, and its view of the other members. It
/// defers actions until the state that they depend on has been synced to disk.
class LocalMember {
 public:
  /// `host` must outlive this object.
  LocalMember(MembershipConfig initial, MembershipPorts& host)
      : settings(std::move(initial)), ports(host) {}
  LocalMember(const LocalMember&) = delete;
  LocalMember& operator=(const LocalMember&) = delete;

  /// Starts from the record that was read from disk.
  void open(NodeRecord loaded);
  /// Returns false before open(), and after leave() or fail().
  bool is_running() const { return phase_ == Phase::kRunning; }
  bool is_member() const { return installed_ != nullptr; }
  bool is_running_member() const { return is_running() && is_member(); }
  /// Returns whether the configuration lists this node with its current data directory.
  bool is_voter() const { return is_member() && entry().directory == record.directory_id; }
  /// Returns whether a newer configuration is being written to disk.
  bool is_storing_config() const {
    return record.cluster_config != nullptr &&
           (!is_member() || number_of(*record.cluster_config) != number_of(*installed_));
  }

  NodeId id() const { return record.node_id; }
  Sender sender() const {
    return {record.node_id, record.directory_id, installed_ ? installed_->cluster_id : 0};
  }
  /// Returns whether this node and `other` are members of the same cluster.
  bool shares_cluster(const Sender& other) const {
    return is_member() && other.cluster == installed_->cluster_id;
  }
  /// Returns the installed configuration with the current addresses. The node must be a member.
  /// The reference is valid until a configuration is installed or a member moves.
  const ClusterConfig& config() const { return *installed_; }
  /// Returns this node's entry in config().
  const Member& entry() const { return *installed_->find_member(id()); }
  /// Returns the configuration in effect, or null if the node is not a member yet.
  const std::shared_ptr<const ClusterConfig>& installed() const { return installed_; }
  /// Returns the same configuration as it was committed, without later changes of address.
  const std::shared_ptr<const ClusterConfig>& committed() const { return committed_; }
  /// Returns the time at which a flush or another change that begins now fails.
  uint64_t request_deadline_us(LocalTime now) const {
    return now.mono_us + uint64_t{settings.request_timeout_ms} * 1000 +
           kRoundTripsPerRequest * liveness.farthest_us();
  }

  /// Sends a message to another member, or drops it if that node is no longer one.
  void send(NodeId member, const MembershipMessage& message);
  /// Applies the record's address book to installed(), and starts writing it to disk.
  void addresses_changed();
  /// Puts a configuration into effect once it is on disk. Returns the previous one, or null.
  std::shared_ptr<const ClusterConfig> install(std::shared_ptr<const ClusterConfig> synced);
  /// Writes the record to disk and then calls `synced`, unless the node has stopped by then. Every
  /// write also saves the clock's offset.
  void persist(MembershipPorts::Synced synced = {});
  /// Ends this node's membership. `replacement` is synced to disk before MembershipPorts::left() is
  /// called, so that a restart cannot resume the old membership.
  void leave(NodeRecord replacement, bool restarts_empty, std::string why);
  /// Stops the node because of a fatal error.
  void fail(std::string_view text);

  MembershipConfig settings;
  MembershipPorts& ports;
  NodeRecord record;  // It includes changes that are not on disk yet. Call persist() to save them.
  Liveness liveness;
  ClusterClock clock;
  MembershipMetrics metrics;

 private:
  enum class Phase { kNew, kRunning, kLeaving, kStopped };

  Phase phase_ = Phase::kNew;
  std::shared_ptr<const ClusterConfig> committed_;
  std::shared_ptr<const ClusterConfig> installed_;
};

}  // namespace kindred::membership
