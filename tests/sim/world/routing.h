#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "replication/colocation/key_router.h"
#include "replication/colocation/migration_driver.h"
#include "tests/sim/world/plan.h"

namespace kindred::sim {

class SimNode;

/// Returns the stored name of a workload key in one of its locations.
[[nodiscard]] std::string stored_name(const Plan& plan, std::string_view name, uint32_t location);
/// Returns the location of the workload keys, or the one to which they are being copied.
[[nodiscard]] uint32_t current_location(const Plan& plan,
                                        const membership::ClusterConfig& cluster_config);

/// Drives a node's key routing and key migration as the server does, and occasionally starts the
/// next migration. It lives as long as the node's process.
class SimRouting final : private colocation::RoutePorts, private colocation::MigrationDriverPorts {
 public:
  SimRouting(SimNode& node, NodeId self);

  void set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster_config);
  void set_alive(NodeId member, bool is_up);
  void submit(ClientToken token, const Operation& operation, uint64_t connection);
  bool has_migrated(const KeyRef& key) {
    return router_.migrator().is_key_migrated(std::string(key.key));
  }
  bool is_idle() { return migration_driver_.is_idle(); }
  /// Consumes the answer and returns true if it belongs to key migration instead of a client.
  [[nodiscard]] bool takes_answer(ClientToken token, Outcome& outcome);

 private:
  void schedule_migration();
  void keep_ticking();
  uint64_t now_ms() const;
  void add_member_state(uint64_t epoch, colocation::MembersState* state) const;

  void send(ClientToken token, const Operation& operation) override;
  void send_scan(ClientToken token, const ScanRequest& request) override;
  void refuse(ClientToken token, Outcome&& outcome) override;
  void run_in_background(ClientToken token, std::function<void()> job) override {
    job();
    router_.migrator().answered(token, Outcome());
  }
  core::QuorumDefaults quorum_defaults() const override;

  std::shared_ptr<const membership::ClusterConfig> cluster_config() override;
  NodeId driver_for(NodeId named) override;
  void ask_members(uint64_t epoch,
                   std::function<void(const colocation::MembersState&)> done) override;
  void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) override;
  void migrate_all(std::function<void(bool ok, uint64_t keys)> done) override;
  void log_notice(std::string_view text) override;

  SimNode& node_;
  colocation::KeyRouter router_;
  colocation::MigrationDriver migration_driver_;
  std::set<NodeId> up_;
  std::set<ClientToken> sent_;  // The client requests that have not been answered yet.
  std::map<ClientToken, uint64_t> connections_;  // Those of the strict requests in the router.
  bool is_tick_due_ = false;
};

}  // namespace kindred::sim
