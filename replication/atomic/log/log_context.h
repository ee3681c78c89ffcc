#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/key_loads.h"
#include "replication/replica/key_sync.h"
#include "replication/replica/replica.h"

namespace kindred::atomic {

class GroupLog;
class KeyChecks;
class LeaderLocator;
class StepRouter;
class StringSplitter;
class VersionQueries;

/// Runs anti-entropy on a partition with a peer and reports whether it succeeded. The callback may
/// be empty, and may run within the call.
using ExchangePartition =
    std::function<void(uint16_t partition, NodeId peer, Now now, std::function<void(bool ok)>)>;

/// Wraps callbacks so that they do nothing once the guard's owner has been destroyed.
class CallbackGuard {
 public:
  template <typename Callback>
  auto operator()(Callback callback) const {
    return [alive = std::weak_ptr(alive_), callback](auto&&... arguments) {
      if (!alive.expired()) {
        callback(std::forward<decltype(arguments)>(arguments)...);
      }
    };
  }

  /// Returns a pointer that expires with the guard.
  std::weak_ptr<bool> lifetime() const { return alive_; }

 private:
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

/// The state of a shard whose leaders start no procedures (scripts, transactions and multi-key
/// commands), so that a backup contains no part of one. See docs/design/tools.md.
struct ProcedurePause {
  enum class Wait : uint8_t { kNotStarted, kRunning, kDone };

  std::vector<NodeId> nodes;  // The nodes that pause together.
  /// False if a node outside the pause has taken part in the leader protocol. That node may have
  /// run procedures.
  bool is_intact = true;
  std::vector<Wait> waits = {};  // The wait for each partition's log entries.
  /// For each group, the index that had been applied when those waits had ended.
  std::map<uint16_t, LogIndex> settled = {};
  CallbackGuard guard = {};
};

/// The parts of a shard that the logs of all its groups share. They outlive the logs.
struct LogContext {
  core::ShardCore& core;
  core::KeyLoads& loads;
  replica::Replica& replica;
  replica::KeySync& key_sync;
  LeaderNetwork& network;
  LeaderLocator& locator;
  KeyChecks& key_checks;
  StepRouter& steps;
  StringSplitter& splitter;
  VersionQueries& version_queries;
  ExchangePartition exchange;
  /// Returns this replica's log of a group, or null if it has none.
  std::function<const GroupLog*(uint16_t group)> find_log;
  /// The groups that have work to do at the end of this event loop iteration. The list may
  /// contain duplicates.
  std::vector<uint16_t> runnable = {};
  std::set<uint16_t> awaiting_heartbeats = {};  // The groups to wake when a peer answers one.
  uint32_t last_token = 0;
  /// Set while a backup keeps the leaders from starting procedures.
  std::optional<ProcedurePause> pause = std::nullopt;

  void wake(uint16_t group) {
    if (runnable.empty() || runnable.back() != group) {
      runnable.push_back(group);
    }
  }
  /// Returns a new id for a storage write or a message transfer. group_of() extracts the
  /// group from it.
  uint64_t make_token(core::IdKind kind, uint16_t group) {
    return core::counted_id(core.config.shard_index, kind, uint64_t{group} << 32 | ++last_token);
  }
  static uint16_t group_of(uint64_t token) { return static_cast<uint16_t>(token >> 32); }

  uint64_t request_timeout_us() const { return core.topology.request_timeout_us(); }
  Durability durability_of(const LogEntry& entry) const {
    return entry.must_sync && core.config.engine_can_sync ? Durability::kSynced
                                                          : core.config.durability;
  }
};

}  // namespace kindred::atomic
