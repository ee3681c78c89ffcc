#pragma once

#include <string>

#include "plugins/api/registry.h"
#include "server/config/config.h"

namespace kindred::node {

/// Implements the directive `restore`: checks this node's part of the backup and copies it into the
/// data directory, which must exist and hold no data. The node then belongs to no cluster until it
/// has met the other restored nodes. Does nothing if this backup has already been restored there,
/// and repeats an interrupted restore. Blocks, and returns an error message, or an empty string on
/// success.
[[nodiscard]] std::string restore_node(const config::Config& config,
                                       const plugins::Registry& engines);

}  // namespace kindred::node
