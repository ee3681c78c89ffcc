#pragma once

#include <array>
#include <cstdint>
#include <functional>

#include "tests/sim/world/node.h"
#include "tests/sim/world/plan.h"

namespace kindred::sim {

/// Tracks the health of each site, and checks that healthy sites serve local requests by
/// themselves.
class SiteChecker {
 public:
  using Done = std::function<void(Reply&&)>;

  explicit SiteChecker(SimCluster& cluster) : cluster_(cluster) {}

  /// Returns true once all sites have started and elected the keys' leaders, or if there is only
  /// one.
  bool has_started();
  /// Returns a callback that checks the request's reply and passes it to `done`. With sloppy
  /// quorums, an atomic command does not wait for a degraded site, so its reply is then marked as
  /// not strict.
  Done watch(Number number, const Request& request, Done done);
  void alive_changed(Number observer, Number subject);

 private:
  bool is_degraded(uint32_t site);
  void check_local_reply(const Reply& reply, OpKind kind, Number number, uint32_t key,
                         uint64_t asked_us);

  SimCluster& cluster_;
  uint64_t started_us_ = kNever;  // When all nodes know the first leaders.
  /// When a node of each site last marked another one of that site up or down.
  std::array<uint64_t, SitePlan::kCountMax> disturbed_us_{};
};

}  // namespace kindred::sim
