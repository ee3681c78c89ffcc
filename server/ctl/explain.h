#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

/// Prints the versions of a key or of one field, the server's explanation of them, and the state of
/// the key's replicas.
ExitCode run_explain(NodeClient& node, Output& out, uint64_t database, const std::string& key,
                     const std::optional<std::string>& field);

}  // namespace kindred::ctl
