#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/ring/ring.h"

namespace kindred::membership {

/// A member's state according to gossip. If two rumours have the same incarnation (the member's own
/// version counter), the state with the higher value wins.
enum class SwimState : uint8_t { kUnknown = 0, kAlive = 1, kSuspect = 2, kDead = 3 };

/// A piece of gossip about one member. The incarnation is a version counter that only that member
/// increments, for example to refute a rumour of its failure. Of two rumours, the higher
/// incarnation wins, and then the higher state, regardless of arrival order.
struct Rumour {
  NodeId node = 0;
  uint64_t incarnation = 0;
  SwimState state = SwimState::kUnknown;
  uint8_t flags = 0;  // Status bits that the member publishes about itself.

  static void fields(auto& io, auto& self) {
    io(self.node, self.incarnation);
    io.choice(self.state, SwimState::kDead);
    io(self.flags);
    io.check(self.state != SwimState::kUnknown);
  }
  friend bool operator==(const Rumour&, const Rumour&) = default;

  /// Returns whether this rumour supersedes `other`, which must be about the same member.
  bool overrides(const Rumour& other) const;
  bool is_accusation() const { return state == SwimState::kSuspect || state == SwimState::kDead; }
};

/// The rumours that a node is still spreading, at most one per member. Each is sent a limited
/// number of times, and the least often sent go first (SWIM paper, section 4.1).
class RumourQueue {
 public:
  void add(const Rumour& rumour);
  /// Appends up to `count` rumours to `out`, and drops those that have been sent
  /// `max_transmissions` times.
  void take_for_message(std::size_t count, uint32_t max_transmissions, std::vector<Rumour>* out);
  void clear() { waiting_.clear(); }
  std::size_t size() const { return waiting_.size(); }

 private:
  struct Waiting {
    Rumour rumour;
    uint32_t transmissions = 0;
    /// The insertion order. Among rumours that were sent equally often, the newest is sent first.
    uint64_t added = 0;
  };

  std::vector<Waiting> waiting_;
  uint64_t last_added_ = 0;
};

}  // namespace kindred::membership
