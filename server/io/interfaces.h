#pragma once

#include <string>
#include <vector>

namespace kindred::io {

/// Returns whether `host` is an IP address rather than a name.
bool is_numeric(const std::string& host);
bool is_ipv6(const std::string& numeric_host);
/// Returns whether listening on this address means listening on every interface.
bool is_wildcard(const std::string& numeric_host);
/// Returns whether the address belongs to this machine.
bool is_local(const std::string& numeric_host);
/// Returns 0 if a socket can be bound to the address, and otherwise the errno value.
int bind_error(const std::string& numeric_host);

/// Returns the address at which other machines most probably reach a listener on `wildcard`. That
/// is the source address of the route to the first of `peers` that has one, or else of the default
/// route, or else an interface's address. It is a loopback address only if there is no other.
/// Nothing is sent, and the call does not block.
std::string outward_address(const std::string& wildcard, std::vector<std::string> peers);

}  // namespace kindred::io
