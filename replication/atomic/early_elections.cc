#include "replication/atomic/early_elections.h"

#include "replication/atomic/log/majority.h"

namespace kindred::atomic {
namespace {

/// The nodes of a site usually come up together, so the first pass waits for the rest of them.
constexpr uint64_t kFirstPassDelayUs = 200'000;
constexpr uint64_t kPassIntervalUs = 1'000'000;
/// The passes are limited, because a preferred replica may be unable to lead for a long time.
constexpr uint32_t kElectionPassesMax = 15;

}  // namespace

void EarlyElections::schedule() {
  // Within one site, a slow peer may just be overloaded, and elections would add to its load.
  const bool is_distant = core_.topology.sites().has_remote() && core_.topology.farthest_us() != 0;
  if (is_distant && passes_left_ != kElectionPassesMax) {
    passes_left_ = kElectionPassesMax;
    pass_at_us_ = 0;
  }
}

void EarlyElections::tick(Now now) {
  if (passes_left_ == 0 || !core_.knows_time || now.mono_us < pass_at_us_) {
    return;
  }
  if (pass_at_us_ == 0) {
    pass_at_us_ = now.mono_us + kFirstPassDelayUs;
    return;
  }
  bool has_searched = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto group = static_cast<uint16_t>(p);
    // A new leader contacts only the replicas. Other nodes have to ask whether the term has
    // changed.
    const bool may_be_outdated =
        passes_left_ == kElectionPassesMax && !core_.topology.is_served_here(group);
    if (is_electable(group) && (may_be_outdated || !has_preferred_leader(group))) {
      locator_.verify(group, now);
      has_searched = true;
    }
  }
  passes_left_ = has_searched ? passes_left_ - 1 : 0;
  pass_at_us_ = now.mono_us + kPassIntervalUs;
}

/// A moving group is left alone, because each phase of the move ends the leader's term.
bool EarlyElections::is_electable(uint16_t group) const {
  const core::Topology& topology = core_.topology;
  return topology.is_mine(group) && topology.log_group(group) == group &&
         topology.partition_distance_us(group) != 0 && !topology.is_moving(group) &&
         !core_.draining && is_majority_up(core_, group);
}

bool EarlyElections::has_preferred_leader(uint16_t group) const {
  for (const NodeId node : core_.topology.owners(group)) {
    if (core_.topology.is_up(node) && !core_.topology.is_departing(node)) {
      return node == locator_.known_leader(group);
    }
  }
  return true;
}

}  // namespace kindred::atomic
