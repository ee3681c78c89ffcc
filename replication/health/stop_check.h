#pragma once

#include <string>

#include "replication/health/availability.h"

namespace kindred::health {

/// Decides whether all partitions of `node` keep their quorums without it. `reports` holds the
/// current report of each member that answered. Returns an empty string if they do, and otherwise
/// an UNSAFE error that names the partitions, the causes and the next step.
[[nodiscard]] std::string why_cannot_stop(const membership::ClusterConfig& cluster,
                                          const core::QuorumDefaults& defaults,
                                          const Reports& reports, const membership::Member& node);

}  // namespace kindred::health
