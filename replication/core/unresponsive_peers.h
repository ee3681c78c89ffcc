#pragma once

#include <cstdint>
#include <map>

#include "replication/causal/clock.h"
#include "replication/ports/ports.h"

namespace kindred::core {

/// Tracks unresponsive peers: those that left a request unanswered for kTimeoutUs and have not
/// replied since. Requests try them last, so a hung or unreachable node is avoided long before it
/// is declared down. It also tracks peers that answer, but late. Each shard has its own instance.
class UnresponsivePeers {
 public:
  /// How long a request waits before it considers a peer unresponsive. This is far longer than a
  /// disk sync, and far shorter than the second or two that failure detection takes.
  static constexpr uint64_t kTimeoutUs = 50'000;

  bool empty() const { return until_us_.empty(); }
  bool contains(NodeId node) const { return until_us_.contains(node); }
  void add(NodeId node, Now now) { until_us_[node] = now.mono_us + kForgottenUs; }
  void heard(NodeId node) { until_us_.erase(node); }
  /// Records that a reply took `waited_us`. The peer counts as late if that is well above
  /// `distance_us`, the expected round-trip time, which is 0 on a LAN.
  void note_reply(NodeId node, uint64_t waited_us, uint64_t distance_us, Now now) {
    if (waited_us > 2 * distance_us + kLateUs) {
      late_[node] = {waited_us, now.mono_us + kLateForgottenUs};
    } else {
      late_.erase(node);
    }
  }
  /// Returns true if `node` has been so late that `other` should be asked first, which is
  /// `other_distance_us` away.
  bool is_slower(NodeId node, NodeId other, uint64_t other_distance_us) const {
    const auto late = late_.find(node);
    const auto other_late = late_.find(other);
    return late != late_.end() && !contains(other) &&
           late->second.waited_us >
               2 * (other_late != late_.end() ? other_late->second.waited_us : other_distance_us);
  }
  bool is_late(NodeId node) const { return late_.contains(node); }
  /// Forgets peers that were marked long ago. By now the failure detector has declared them down if
  /// they really failed.
  void expire(Now now) {
    std::erase_if(until_us_, [now](const auto& one) { return one.second <= now.mono_us; });
    std::erase_if(late_, [now](const auto& one) { return one.second.until_us <= now.mono_us; });
  }

 private:
  static constexpr uint64_t kForgottenUs = 3'000'000;

  static constexpr uint64_t kLateUs = 10'000;
  /// Requests then try the peer again. That must be rare, or it would show in their tail latency.
  static constexpr uint64_t kLateForgottenUs = 10'000'000;

  struct Late {
    uint64_t waited_us = 0;
    uint64_t until_us = 0;
  };

  std::map<NodeId, uint64_t> until_us_;
  std::map<NodeId, Late> late_;
};

}  // namespace kindred::core
