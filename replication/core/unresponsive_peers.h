#pragma once

#include <cstdint>
#include <map>

#include "replication/causal/clock.h"
#include "replication/ports/ports.h"

namespace kindred::core {

/// Tracks unresponsive peers: those that left a request unanswered for kTimeoutUs and have not
/// replied since. Requests try them last, so a hung or unreachable node is avoided long before it
/// is declared down. Each shard has its own instance.
class UnresponsivePeers {
 public:
  /// How long a request waits before it considers a peer unresponsive. This is far longer than a
  /// disk sync, and far shorter than the second or two that failure detection takes.
  static constexpr uint64_t kTimeoutUs = 50'000;

  bool empty() const { return until_us_.empty(); }
  bool contains(NodeId node) const { return until_us_.contains(node); }
  void add(NodeId node, Now now) { until_us_[node] = now.mono_us + kForgottenUs; }
  void heard(NodeId node) { until_us_.erase(node); }
  /// Forgets peers that were marked long ago. By now the failure detector has declared them down if
  /// they really failed.
  void expire(Now now) {
    std::erase_if(until_us_, [now](const auto& one) { return one.second <= now.mono_us; });
  }

 private:
  static constexpr uint64_t kForgottenUs = 3'000'000;

  std::map<NodeId, uint64_t> until_us_;
};

}  // namespace kindred::core
