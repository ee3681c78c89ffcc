#include "server/io/socket_address.h"

#include <netinet/in.h>
#include <sys/un.h>
#include <uv.h>

#include <algorithm>
#include <cstring>

#include "server/io/interfaces.h"
#include "server/io/resolver.h"

namespace kindred::io {

bool to_sockaddr(const SocketAddress& address, sockaddr_storage* out) {
  std::memset(out, 0, sizeof *out);
  return uv_ip4_addr(address.host.c_str(), address.port, reinterpret_cast<sockaddr_in*>(out)) ==
             0 ||
         uv_ip6_addr(address.host.c_str(), address.port, reinterpret_cast<sockaddr_in6*>(out)) == 0;
}

SocketAddress from_sockaddr(const sockaddr_storage& address) {
  char text[INET6_ADDRSTRLEN] = "";
  SocketAddress out;
  if (address.ss_family == AF_INET) {
    const auto& in4 = reinterpret_cast<const sockaddr_in&>(address);
    uv_ip4_name(&in4, text, sizeof text);
    out.port = ntohs(in4.sin_port);
  } else if (address.ss_family == AF_INET6) {
    const auto& in6 = reinterpret_cast<const sockaddr_in6&>(address);
    uv_ip6_name(&in6, text, sizeof text);
    out.port = ntohs(in6.sin6_port);
  } else if (address.ss_family == AF_UNIX) {
    const auto& path = reinterpret_cast<const sockaddr_un&>(address).sun_path;
    return {std::string(path, ::strnlen(path, sizeof path)), 0};
  }
  out.host = text;
  return out;
}

std::string to_text(const SocketAddress& address) {
  const bool is_v6 = !address.is_unix() && is_ipv6(address.host);
  return (is_v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

std::string resolve_host(const std::string& host) {
  if (is_numeric(host)) {
    return host;
  }
  const std::vector<std::string> found = resolve_all(host).addresses;
  return found.empty() ? "" : std::ranges::min(found, {}, is_ipv6);
}

bool is_loopback(const std::string& numeric_host) {
  return numeric_host.starts_with("127.") || numeric_host == "::1" ||
         numeric_host.starts_with("::ffff:127.");
}

SocketAddress address_of(int socket) {
  sockaddr_storage name{};
  socklen_t size = sizeof name;
  if (::getsockname(socket, reinterpret_cast<sockaddr*>(&name), &size) != 0) {
    return {};
  }
  return from_sockaddr(name);
}

SocketAddress peer_of(int socket) {
  sockaddr_storage name{};
  socklen_t size = sizeof name;
  if (::getpeername(socket, reinterpret_cast<sockaddr*>(&name), &size) != 0) {
    return {};
  }
  return name.ss_family == AF_UNIX ? address_of(socket) : from_sockaddr(name);
}

}  // namespace kindred::io
