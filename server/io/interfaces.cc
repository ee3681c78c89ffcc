#include "server/io/interfaces.h"

#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "server/io/socket_address.h"

namespace kindred::io {
namespace {

/// Returns the local address of a connection to `host`, or an empty string if there is no route.
std::string route_source(const std::string& host) {
  constexpr uint16_t kDiscardPort = 9;
  sockaddr_storage address;
  if (!to_sockaddr({host, kDiscardPort}, &address)) {
    return "";
  }
  const int probe = ::socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (probe < 0) {
    return "";
  }
  auto* const raw = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const bool has_route = ::connect(probe, raw, size) == 0 && ::getsockname(probe, raw, &size) == 0;
  ::close(probe);
  return has_route ? from_sockaddr(address).host : "";
}

void append_interface_addresses(std::vector<std::string>* hosts) {
  uv_interface_address_t* interfaces = nullptr;
  int count = 0;
  if (uv_interface_addresses(&interfaces, &count) != 0) {
    return;
  }
  for (int i = 0; i < count; ++i) {
    sockaddr_storage address{};
    std::memcpy(&address, &interfaces[i].address, sizeof interfaces[i].address);
    hosts->push_back(from_sockaddr(address).host);
  }
  uv_free_interface_addresses(interfaces, count);
}

}  // namespace

bool is_numeric(const std::string& host) {
  sockaddr_storage address;
  return to_sockaddr({host, 0}, &address);
}

bool is_ipv6(const std::string& numeric_host) {
  return numeric_host.find(':') != std::string::npos;
}

bool is_wildcard(const std::string& numeric_host) {
  return numeric_host.find_first_not_of("0.:") == std::string::npos;
}

bool is_local(const std::string& numeric_host) {
  std::vector<std::string> own;
  append_interface_addresses(&own);
  return is_loopback(numeric_host) || std::ranges::count(own, numeric_host) != 0;
}

int bind_error(const std::string& numeric_host) {
  sockaddr_storage address;
  if (!to_sockaddr({numeric_host, 0}, &address)) {
    return EINVAL;
  }
  const int probe = ::socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) {
    return errno;
  }
  const int error =
      ::bind(probe, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 ? 0 : errno;
  ::close(probe);
  return error;
}

std::string outward_address(const std::string& wildcard, std::vector<std::string> peers) {
  // These addresses are reserved for documentation, so only a default route leads to them.
  peers.insert(peers.end(), {"2001:db8::1", "203.0.113.1"});
  append_interface_addresses(&peers);
  for (const std::string& peer : peers) {
    std::string source = is_ipv6(wildcard) || !is_ipv6(peer) ? route_source(peer) : "";
    if (!source.empty() && !is_wildcard(source) && !is_loopback(source) &&
        !source.starts_with("fe80:")) {
      return source;
    }
  }
  return is_ipv6(wildcard) ? "::1" : "127.0.0.1";
}

}  // namespace kindred::io
