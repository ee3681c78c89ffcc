#pragma once

#include <string>
#include <string_view>

#include "server/config/config.h"

namespace kindred::config {

/// Derives the numeric addresses to listen on from the arguments of `bind`, leaving out optional
/// ones that the machine lacks. Blocks to resolve names. Returns an error, or an empty string.
[[nodiscard]] std::string resolve_bind(Config* config);
/// Makes the path of the Unix socket absolute. Returns an error, or an empty string.
[[nodiscard]] std::string resolve_unixsocket(Config* config);

inline constexpr std::string_view kUsersNeedSecret =
    "a cluster with a password or ACL users needs a cluster-secret, or anyone who can reach the "
    "peer port could join it; stop all nodes and start them with the same cluster-secret, such as "
    "the output of 'openssl rand -hex 32'";

/// Returns why the node must run alone, without a peer port, or an empty string if it opens one.
std::string_view why_peer_port_is_closed(const Config& config);

}  // namespace kindred::config
