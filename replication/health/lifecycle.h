#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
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
  /// Fails unless the node is ready. The error is a fixed text, which is safe to show without
  /// authentication.
  Result<> check() const;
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

/// Implements RING CANSTOP, RING DRAIN and RING UNDRAIN (docs/design/tools.md). After each call,
/// the owner must put lifecycle() in the node's report before the next survey is sent or
/// answered. Times are monotonic microseconds. The class is not thread-safe.
class Drain {
 public:
  /// It is called exactly once. An error is the reply to the client.
  using Done = std::function<void(const Result<>&)>;

  Drain(ClusterHealth& health, HealthPorts& ports) : health_(health), ports_(ports) {}

  /// `node` is a member's name or peer address, or empty for this node.
  void can_stop(std::string node, uint64_t now_us, Done done);
  /// Drains this node, and calls `done` when it can be stopped without failing others' requests.
  void start(bool is_forced, uint64_t now_us, Done done);
  /// Implements RING UNDRAIN. Any RING DRAIN that is still waiting receives an error.
  void cancel();
  /// Reports the work that the shards still hold. Call it frequently while is_handing_over().
  void on_progress(const Handover& left, uint64_t now_us);

  Lifecycle lifecycle() const;
  bool is_handing_over() const { return !waiters_.empty(); }

 private:
  struct Check {
    std::string node;
    bool is_for_drain = false;
    uint64_t retry_until_us = 0;
    std::function<void(const Result<>& result, uint64_t now_us)> done;
  };
  struct Waiter {
    bool is_forced = false;
    Done done;
    uint64_t progress_us = 0;  // When `least_left` last decreased.
    uint64_t least_left = UINT64_MAX;
  };

  void run(Check check, uint64_t start_us);
  void decide(const Check& check, const Reports& reports, uint64_t now_us);
  void hand_over(bool is_forced, uint64_t now_us, Done done);

  ClusterHealth& health_;
  HealthPorts& ports_;
  size_t requests_ = 0;  // The calls to start() whose checks are running.
  uint64_t cancellations_ = 0;
  bool is_drained_ = false;
  std::vector<Waiter> waiters_;
};

}  // namespace kindred::health
