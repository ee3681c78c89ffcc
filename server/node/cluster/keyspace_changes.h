#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/colocation/auto_colocation.h"
#include "replication/colocation/migration_driver.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/node_context.h"
#include "server/node/notification_service.h"

namespace kindred::node {

/// Implements KEYSPACE SET and KEYSPACE DEL, which change the cluster configuration. It
/// also runs the key migration that is needed if a change assigns keys to different hash slots, and
/// automatic colocation.
class KeyspaceChanges final : private colocation::MigrationDriverPorts,
                              private colocation::AutoColocationPorts {
 public:
  /// Receives the number of keyspaces affected, or an error reply.
  using Done = std::function<void(const Result<uint64_t>& count)>;

  KeyspaceChanges(const NodeContext& context, PeerChannel& channel, MembershipHost& membership,
                  NotificationService& notifications, const plugins::ResolverRegistry& resolvers)
      : context_(context),
        channel_(channel),
        membership_(membership),
        notifications_(notifications),
        resolvers_(resolvers) {}

  /// Sets or deletes keyspaces. The client is answered once every worker uses the new cluster
  /// configuration. If a key migration is running, the change first waits for it for a while.
  /// A plugin's resolver must be loaded on all members.
  void change_keyspaces(const session::KeyspaceRequest& request, const Done& done);
  /// Reacts to a new cluster configuration. `before` is null for the first one after startup.
  void cluster_changed(const membership::ClusterConfig* before);

 private:
  void commit(const session::KeyspaceRequest& request, const Done& done, uint64_t waited_ms = 0);
  void tick_key_migration();
  void tick_colocation();
  void log_colocations(const membership::ClusterConfig& before);
  void retry_waiting();
  /// Logs a warning for each keyspace that was given a conflict resolver that this node does not
  /// have. `is_first` is true for the first cluster configuration after startup. In that case, it
  /// also warns about local `keyspace` directives that differ from the cluster's settings.
  void warn_about_keyspaces(const Keyspaces& before, bool is_first);

  std::shared_ptr<const membership::ClusterConfig> cluster_config() override {
    return channel_.cluster_config();
  }
  NodeId driver_for(NodeId named) override;
  void ask_members(uint64_t epoch,
                   std::function<void(const colocation::MembersState&)> done) override;
  void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) override {
    membership_.edit_cluster_config(std::move(edit), std::move(done));
  }
  void migrate_all(std::function<void(bool ok, uint64_t keys)> done) override;
  void log_notice(std::string_view text) override { context_.log.notice(text); }

  bool may_migrate() override;
  core::QuorumDefaults quorum_defaults() const override;
  std::set<colocation::Patterns> take_contended() override {
    return context_.shared.sessions.advisor.take_contended();
  }
  void measure(std::function<void(colocation::ReplicaSizes)> done) override;
  void find_large_keys(uint64_t bytes_min,
                       std::function<void(colocation::LargeKeys)> done) override;
  void scan(const ScanRequest& request, std::function<void(ScanPage)> done) override;
  void colocate(Colocations wanted, colocation::MigrationDriver::Done done) override;

  const NodeContext& context_;
  PeerChannel& channel_;
  MembershipHost& membership_;
  NotificationService& notifications_;
  const plugins::ResolverRegistry& resolvers_;
  std::optional<colocation::MigrationDriver>
      migration_driver_;  // Present once the node is in a cluster.
  io::Timer migration_timer_{context_.workers.main_loop(), [this] { tick_key_migration(); }};
  std::optional<colocation::AutoColocation> auto_colocation_;  // Present from the same moment.
  io::Timer colocation_timer_{context_.workers.main_loop(), [this] { tick_colocation(); }};
  std::vector<std::function<void()>> waiting_;  // The requests that wait for a key migration.
  io::Timer retry_timer_{context_.workers.main_loop(), [this] { retry_waiting(); }};
};

}  // namespace kindred::node
