#pragma once

#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

// These functions decide which member a process is. See docs/design/membership.md. Each `config`
// must hold the members' current addresses.

namespace kindred::membership {

/// The error with which a node stops if another data directory has taken its place.
inline constexpr std::string_view kDirectoryReplaced =
    "another data directory has replaced this one as a member of the cluster, so this one cannot "
    "be used again; leave this node stopped, or start it with an empty directory";

/// Returns the name of a node for which none is configured.
std::string generated_name(NodeId node);

/// Returns the member that a node without a cluster configuration is or was, or null if the node is
/// new. The member is recognized by its id or its name, and by its address only if names cannot
/// tell.
const Member* find_predecessor(const ClusterConfig& config, const Member& node);

/// Returns whether `sender` is a member whose peer address is not `from`. Such a process has either
/// just moved or runs on a copy of the member's directory, and must not be taken for the member.
bool is_listed_elsewhere(const ClusterConfig& config, NodeId sender, const Address& from);

/// Returns whether the cluster has one member and has never changed. Such a cluster is the usual
/// result of starting an empty node without its seeds.
bool is_lone_founder(const ClusterConfig& config);

}  // namespace kindred::membership
