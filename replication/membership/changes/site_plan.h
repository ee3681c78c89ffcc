#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/membership/cluster.h"

// The parts of ring planning that concern data centres (sites). The conventions of ring_plan.h
// apply. See docs/design/membership.md.

namespace kindred::membership {

/// Returns an error reply that lists the data centres, unless `name` is one of them.
Result<> check_datacenter(const ClusterConfig& config, std::string_view name);

/// Applies a member's `datacenter` directive, unless `name` is empty. A new name for a member that
/// had none applies to all unnamed members, so that a rolling restart does not split their site.
void set_datacenter(NodeId node, const std::string& name, ClusterConfig* config);

/// Returns the replication factor that replaces `replicas` when the members change from `before` to
/// `after`. Remaining sites keep their number of replicas, and a new site gets as many as the
/// largest. The result is `replicas` if no site is added or removed.
uint32_t matching_replicas(uint32_t replicas, std::span<const Member> before,
                           std::span<const Member> after);

/// Chooses `wanted` replicas from `candidates`, evenly over the sites, and lists those of site
/// `leading` first. That site also takes any odd replica. Within a site, earlier candidates win.
std::vector<NodeId> led_from(std::string_view leading, const ClusterConfig& config,
                             std::span<const NodeId> candidates, std::size_t wanted);

/// Returns the number that a configured R or W stands for at `node`, for display. It assumes the
/// default replication factor.
uint32_t nominal_quorum(const ClusterConfig& config, NodeId node, QuorumScope scope,
                        uint32_t configured);

/// Returns advice if the default replication factor does not suit the sites, or an empty string.
std::string placement_warning(const ClusterConfig& config);

}  // namespace kindred::membership
