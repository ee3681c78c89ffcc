#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "replication/membership/changes/change.h"
#include "replication/membership/cluster.h"

namespace kindred::colocation {

/// A summary of the members' answers to a migration status poll.
struct MembersState {
  bool all_answered = false;  // False if any member is down or did not answer.
  bool any_behind = false;    // Some member lacks the latest cluster configuration.
  /// True if some member still has undelivered writes for other replicas (hints), or unfinished
  /// requests from before the migration began.
  bool any_writes = false;
  bool any_sweeps = false;
};

/// The interface through which a MigrationDriver reaches the cluster. Each `done` callback is
/// called once, possibly synchronously.
class MigrationDriverPorts {
 public:
  virtual ~MigrationDriverPorts() = default;
  virtual std::shared_ptr<const membership::ClusterConfig> cluster_config() = 0;
  /// Returns the node that should drive the migration: `named` if it is up, otherwise the live
  /// member with the lowest ID.
  virtual NodeId driver_for(NodeId named) = 0;
  virtual void ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) = 0;
  virtual void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) = 0;
  /// Scans the store and migrates all remaining keys. `done` receives whether that succeeded and
  /// how many keys were moved.
  virtual void migrate_all(std::function<void(bool ok, uint64_t keys)> done) = 0;
  virtual void log_notice(std::string_view text) = 0;
};

/// Drives a key migration through its phases (docs/design/transactions.md). Every node has an
/// instance, so another node takes over if the initiator fails. This class is not thread-safe.
class MigrationDriver {
 public:
  using Done = std::function<void(const Result<>&)>;

  static constexpr uint64_t kTickMs = 10;

  /// `ports` must outlive this object.
  MigrationDriver(NodeId self, MigrationDriverPorts& ports) : self_(self), ports_(ports) {}

  /// Changes the keyspaces to `wanted`. `done` is called once all keys have been migrated, or with
  /// an error reply without the leading '-'.
  void begin(Keyspaces wanted, Done done, uint64_t now_ms);
  /// Changes the automatic rules to `wanted`. `done` is called as above, but as soon as the
  /// migration has begun. It may still be abandoned then.
  void colocate(Colocations wanted, Done done, uint64_t now_ms);
  /// Advances the migration. Call this every kTickMs unless is_idle() is true. Check is_idle()
  /// again after each new cluster configuration, because another node may have started a migration.
  void tick(uint64_t now_ms);
  bool is_idle() { return !request_ && !ports_.cluster_config()->key_migration.is_under_way(); }

 private:
  struct Request {
    Keyspaces before;
    Keyspaces wanted;
    Done done;
    uint64_t deadline_ms = 0;
    bool has_begun = false;
    /// Set by colocate(). The rules are derived from those of this ClusterConfig::placement().
    std::optional<Colocations> colocations = {};
    uint64_t placement = 0;
  };

  void start_when_quiet();
  void close(const membership::KeyMigration& key_migration);
  void migrate(const membership::KeyMigration& key_migration);
  void answer_when_swept();
  void ask_members(std::function<void(const MembersState&)> done);
  void enter_phase(Result<> (*edit)(uint64_t, membership::ClusterConfig*), uint64_t since_epoch);
  void warn(std::string_view text);
  void answer(const Result<>& result);

  const NodeId self_;
  MigrationDriverPorts& ports_;
  std::optional<Request> request_;
  uint64_t now_ms_ = 0;
  bool is_waiting_ = false;  // True while a callback from `ports_` is outstanding.
  uint64_t retry_at_ms_ = 0;
  uint64_t next_warning_ms_ = 0;
  /// The last migrations that this node has seen and driven, identified by their `since_epoch`.
  uint64_t seen_ = 0;
  uint64_t driven_ = 0;
  uint64_t closes_until_ms_ = 0;
  unsigned quiet_passes_ = 0;
  bool has_migrated_ = false;
};

}  // namespace kindred::colocation
