#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "replication/membership/local_member.h"

namespace kindred::membership {

class Consensus;

/// Spreads committed cluster configurations between members. It sends this node's configuration to
/// peers that are behind, and fetches, checks and stores newer ones. The node must be a member.
class ConfigSync {
 public:
  /// Puts a newer configuration into effect once it is on disk.
  using Install = std::function<void(std::shared_ptr<const ClusterConfig>, LocalTime)>;

  ConfigSync(LocalMember& self, Consensus& consensus, Install install)
      : self_(self), consensus_(consensus), install_(std::move(install)) {}

  /// Sends the installed configuration. Only members may get its signing keys and ACL users.
  void offer_config(const Address& to, bool with_secrets);
  /// Sends a new configuration to its members.
  void broadcast_config(const std::shared_ptr<const ClusterConfig>& config);
  /// Refuses a message from a member of another cluster.
  void answer_foreign(const Address& from, LocalTime now);

  /// Asks a peer for its configuration, unless a request was sent very recently.
  void request_config(const Address& from, LocalTime now);
  void request_if_newer(const Address& from, ConfigNumber theirs, LocalTime now);
  /// Handles a node of this cluster whose id or directory is not listed. It has joined, left or
  /// been replaced, and one of the two nodes has missed that change.
  void reconcile_with_unlisted(const Address& from, ConfigNumber theirs, LocalTime now);
  /// Handles an offer whose configuration has passed is_valid().
  void receive(const Address& from, const ConfigOffer& offer, LocalTime now);
  /// Stores a committed configuration if it is newer than ours. If it removes this node or replaces
  /// its data directory, the node stops instead.
  void accept_config(std::shared_ptr<const ClusterConfig> offered);
  /// Writes a configuration that lists this node to disk. Then it tells the nodes that the
  /// configuration removes, and installs it.
  void store_config(std::shared_ptr<const ClusterConfig> config, bool should_broadcast);

 private:
  LocalMember& self_;
  Consensus& consensus_;
  Install install_;
  uint64_t foreign_answered_us_ = 0;
  uint64_t config_requested_us_ = 0;
};

}  // namespace kindred::membership
