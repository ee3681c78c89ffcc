#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/core/quorum.h"
#include "replication/core/replicas/local_replicas.h"
#include "replication/membership/cluster.h"
#include "replication/ports/scan.h"

namespace kindred::colocation {

/// The full_pattern()s of keys that transactions use together, sorted.
using Patterns = std::vector<std::string>;
/// The live data of the local replicas whose counts are complete, by partition.
using ReplicaSizes = std::map<uint16_t, core::LiveData>;
/// Full keys. Very long names may be cut.
using LargeKeys = std::vector<std::string>;

/// Returns a pattern without its database, as an argument for the redis-cli prompt. Clients choose
/// key names, so every byte that a terminal or a shell might interpret is escaped.
[[nodiscard]] std::string pattern_argument(std::string_view pattern);

/// The interface through which an AutoColocation reaches its node. Each `done` callback is called
/// once, possibly synchronously.
class AutoColocationPorts {
 public:
  virtual ~AutoColocationPorts() = default;
  virtual std::shared_ptr<const membership::ClusterConfig> cluster_config() = 0;
  /// Returns true if all members are up, and no key migration is running or waiting to start.
  virtual bool may_migrate() = 0;
  virtual core::QuorumDefaults quorum_defaults() const = 0;
  /// Returns and forgets the sets of patterns whose cross-group transactions often waited for
  /// locks.
  virtual std::set<Patterns> take_contended() = 0;
  virtual void measure(std::function<void(ReplicaSizes)> done) = 0;
  /// Asks all members for the names of their keys whose size is at least `bytes_min`.
  virtual void find_large_keys(uint64_t bytes_min, std::function<void(LargeKeys)> done) = 0;
  virtual void scan(const ScanRequest& request, std::function<void(ScanPage)> done) = 0;
  /// See MigrationDriver::colocate().
  virtual void colocate(Colocations wanted, std::function<void(const Result<>&)> done) = 0;
  virtual void log_notice(std::string_view text) = 0;
};

/// Decides which keys the cluster colocates by itself, and when it spreads them again
/// (docs/design/transactions.md). Every node has an instance. This class is not thread-safe.
class AutoColocation {
 public:
  static constexpr uint64_t kTickMs = 200;
  /// What a key counts towards the limit in addition to its data, because the time that a migration
  /// takes depends mainly on the number of keys.
  static constexpr uint64_t kBytesPerKey = 1024;
  /// Keys are colocated only if the limit is this many times their size.
  static constexpr uint64_t kHeadroom = 4;
  /// Larger keys are never moved, because a key's clients wait while it is copied.
  static constexpr uint64_t kMovedKeyBytesMax = uint64_t{8} << 20;

  /// `ports` must outlive this object.
  AutoColocation(NodeId self, AutoColocationPorts& ports) : self_(self), ports_(ports) {}

  /// Call this every kTickMs. `limit` is the most bytes that one slot's rules may cover, and 0
  /// removes all rules.
  void tick(uint64_t limit, uint64_t now_ms);

 private:
  /// The state of one decision. Its requests are answered between ticks.
  struct Review {
    std::set<Patterns> candidates;
    std::optional<ReplicaSizes> sizes = {};
    std::optional<LargeKeys> large_keys = {};
    bool is_sampled = false;
    size_t pages_awaited = 0;
    uint64_t positions = 0;  // The length of the cursor ranges that the sample covers.
    std::map<std::string, uint64_t> sampled_bytes = {};  // By pattern.
  };

  bool is_candidate(const membership::ClusterConfig& cluster, const Patterns& patterns) const;
  bool watches(const membership::ClusterConfig& cluster, const Colocation& rule) const;
  Colocations without_outgrown(const membership::ClusterConfig& cluster, uint64_t limit) const;
  [[nodiscard]] bool spread_outgrown(const membership::ClusterConfig& cluster, uint64_t limit);
  void sample(const membership::ClusterConfig& cluster);
  void colocate_small(const membership::ClusterConfig& cluster, uint64_t limit);
  void propose(Colocations wanted);
  void note_spread(const Colocations& current, uint64_t limit);

  const NodeId self_;
  AutoColocationPorts& ports_;
  uint64_t now_ms_ = 0;
  std::optional<Review> review_;
  uint64_t samples_ = 0;
  uint64_t watch_at_ms_ = 0;
  /// Candidates that were too large, and the times at which they may be sampled again.
  std::map<Patterns, uint64_t> refused_;
  Colocations last_rules_;
  /// The patterns whose rules were removed, and for how long they must not return.
  struct Spread {
    uint64_t for_ms = 0;
    uint64_t until_ms = 0;
  };
  std::map<std::string, Spread> spread_;
  uint64_t last_migration_ = 0;  // Its `since_epoch`.
  uint64_t pause_ms_ = 0;
  uint64_t resume_at_ms_ = 0;
};

}  // namespace kindred::colocation
