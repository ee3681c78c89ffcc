#pragma once

#include <sys/socket.h>

#include "server/io/tcp.h"

namespace kindred::io {

/// Converts an address to a sockaddr. Returns false if the host is not a numeric IP address.
[[nodiscard]] bool to_sockaddr(const SocketAddress& address, sockaddr_storage* out);
SocketAddress from_sockaddr(const sockaddr_storage& address);

}  // namespace kindred::io
