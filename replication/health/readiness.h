#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

#include "replication/health/cluster_health.h"
#include "replication/health/report.h"

namespace kindred::health {

/// Decides whether this node should receive clients (docs/design/tools.md). Times are monotonic
/// microseconds. The class is not thread-safe.
class Readiness {
 public:
  Readiness(ClusterHealth& health, HealthPorts& ports) : health_(health), ports_(ports) {}

  /// Call it after ClusterHealth::update(), once the report reflects the state of the shards.
  void tick(uint64_t now_us);
  /// Returns an empty string if the node is ready. Otherwise it returns a fixed text, which is safe
  /// to show without authentication.
  std::string_view why_not_ready() const;
  /// Returns true while this node receives its first share of the partitions.
  bool is_joining() const { return is_joining_; }

 private:
  enum class Phase : uint8_t { kUnableToServe, kMeetingPeers, kCatchingUp, kCaughtUp };

  bool is_any_member_healthy() const;
  bool awaits_bootstrap() const;
  void track_join();
  void meet_peers(uint64_t start_us, uint64_t until_us);

  ClusterHealth& health_;
  HealthPorts& ports_;
  Phase phase_ = Phase::kUnableToServe;
  bool is_joining_ = false;  // True while the node receives its first share of the partitions.
  std::shared_ptr<const membership::ClusterConfig> tracked_;  // The source of `is_joining_`.
};

/// What a node knows about a live member, or about itself.
struct EntryCandidate {
  NodeId id = 0;
  Lifecycle lifecycle = Lifecycle::kRunning;
  bool refuses_writes = false;
  bool is_leaving = false;
  bool is_remote = false;  // True if the member is in another data centre.
  bool is_bootstrapping = false;
  uint64_t incarnation = 0;  // The member's SWIM incarnation number.
};

/// Chooses the node for clients that send all their commands to one node. Returns 0 if no candidate
/// accepts commands. The order of the candidates does not matter. See docs/design/tools.md.
[[nodiscard]] NodeId choose_entry_node(std::span<const EntryCandidate> candidates);

}  // namespace kindred::health
