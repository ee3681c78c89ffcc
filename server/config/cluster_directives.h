#pragma once

#include <string_view>
#include <vector>

#include "replication/membership/cluster.h"
#include "server/config/config.h"

namespace kindred::config {

/// Returns whether CONFIG SET stores the directive in the cluster configuration. Ignores case.
bool is_cluster_wide(std::string_view name);
/// Puts the value that `config` has for a cluster-wide directive into `cluster`.
void commit_setting(const Config& config, std::string_view name,
                    membership::ClusterConfig* cluster);

CacheSettings cache_settings(const Config& config);

}  // namespace kindred::config
