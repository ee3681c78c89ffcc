#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "bench/ringsim/tokens.h"
#include "replication/ring/claim.h"
#include "replication/ring/ring.h"

namespace kindred::bench {

/// Returns nodes of equal weight, spread evenly over the zones. `draw` seeds their ids, and thus
/// their tokens.
std::vector<ClaimMember> cluster(std::uint32_t nodes, std::uint32_t zones, std::uint64_t draw);

/// Each member's share of a uniform load, in the order of `members`. The shares sum to 1.
struct Loads {
  std::vector<double> copies;  // If all N replicas serve each request, as for writes.
  /// If only the first replica serves it, as for cluster clients' reads.
  std::vector<double> firsts;
};

Loads loads(const Ring& ring, std::span<const ClaimMember> members);
/// Computes the loads of Dynamo's strategy 1 exactly, without rounding ranges to slots.
Loads loads(const TokenRing& tokens, std::span<const ClaimMember> members, std::uint32_t replicas);

/// Average load over the highest: 1 is perfect (Dynamo paper, section 6.2).
double efficiency(std::span<const double> loads);

}  // namespace kindred::bench
