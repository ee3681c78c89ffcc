// CONFIG GET, CONFIG SET and CONFIG REWRITE, as far as they do not depend on a running node.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/result.h"
#include "replication/membership/cluster.h"
#include "server/config/config.h"

namespace kindred::config {

/// The names and values of some directives.
using Settings = std::vector<std::pair<std::string, std::string>>;

/// Implements CONFIG GET. Returns the name and value of each directive that matches one of the
/// globs, including the Redis directives that have fixed values.
Settings matching_directives(const Config& config, const std::vector<std::string>& globs);

/// Applies CONFIG SET atomically. An error is a reply without the leading '-'.
Result<> set_at_runtime(Config& config, const Settings& settings);
/// Returns the error reply of a CONFIG SET that fails because of the directive `name`.
Result<> refuse_setting(std::string_view name, std::string_view why);

/// Returns whether CONFIG SET stores the directive in the cluster configuration. Ignores case.
bool is_cluster_wide(std::string_view name);
/// Puts the value that `config` has for a cluster-wide directive into `cluster`.
void commit_setting(const Config& config, std::string_view name,
                    membership::ClusterConfig* cluster);

/// Implements CONFIG REWRITE. Returns `text` with the runtime-settable directives updated to match
/// `config`. Comments, line order and all other lines are preserved, and new directives are
/// appended. Included files are read, but not changed. Fails if `text` cannot be parsed.
Result<std::string> rewrite_config(const std::string& file, std::string_view text,
                                   const Config& config);

}  // namespace kindred::config
