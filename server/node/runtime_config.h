#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/config/config_commands.h"
#include "server/node/cluster/health_host.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/disk/storage_monitor.h"
#include "server/node/listeners.h"
#include "server/node/node_context.h"
#include "server/node/notification_service.h"
#include "server/node/user_directory.h"

namespace kindred::node {

/// Changes the node's directives while it runs, for CONFIG SET and CONFIG REWRITE.
class RuntimeConfig {
 public:
  using Settings = config::Settings;

  /// The parts of the node that must validate or apply a change.
  struct Parts {
    PeerChannel& channel;
    StorageLifecycle& storage;
    StorageMonitor& monitor;
    Listeners& listeners;
    MembershipHost& membership;
    UserDirectory& users;
    access::AccessLog& access_log;
    NotificationService& notifications;
    HealthHost& health;
    const TlsRoster& tls;
  };

  RuntimeConfig(const NodeContext& context, std::shared_ptr<const config::Config>& config,
                const Parts& parts)
      : context_(context), config_(config), parts_(parts) {}

  /// Applies either all the settings or none, and replies to the client.
  void set(worker::Requester requester, const Settings& settings);
  void rewrite(worker::Requester requester);
  /// Handles SIGHUP: reopens the log, and reads the secret files and the TLS files again.
  void reload_files();
  /// Applies a notify-keyspace-events value that was set on another node.
  void adopt_event_classes(uint32_t classes);
  /// Applies the directives that are stored in the cluster configuration.
  void adopt_cluster_settings();

 private:
  /// Validates the settings and starts to apply them. An error is the reply to the client.
  Result<> try_set(worker::Requester requester, const Settings& settings);
  /// Fails if the node's current state rules out otherwise valid settings.
  Result<> check_conflicts(const Settings& settings, const config::Config& changed,
                           bool weakens_durability) const;
  /// Fails if a live member could not connect after the change.
  Result<> check_peer_tls(const config::Config& changed) const;
  /// Returns whether the setting goes into the cluster configuration.
  bool is_shared(const Settings::value_type& setting) const;
  Result<> set_for_cluster(worker::Requester requester, const Settings& settings,
                           const config::Config& changed);
  void record_durability(worker::Requester requester, Settings settings, Durability durability);
  void apply(worker::Requester requester, const Settings& settings, config::Config changed);
  void reload_secrets(const std::function<void()>& done);
  /// Records the password that this node has just committed.
  void adopt_requirepass(const std::string& password);
  void publish(config::Config changed);

  const NodeContext& context_;
  std::shared_ptr<const config::Config>& config_;
  const Parts parts_;
};

}  // namespace kindred::node
