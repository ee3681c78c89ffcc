#include "server/io/address.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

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
  const Resolution found = resolve_all(host);
  return found ? std::ranges::min(*found, {}, is_ipv6) : "";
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

Resolution resolve_all(const std::string& host) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int result = getaddrinfo(host.c_str(), nullptr, &hints, &found); result != 0) {
    return make_error(gai_strerror(result));
  }
  std::set<std::string> addresses;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    sockaddr_storage address{};
    std::memcpy(&address, each->ai_addr, each->ai_addrlen);
    addresses.insert(from_sockaddr(address).host);
  }
  freeaddrinfo(found);
  return std::vector(addresses.begin(), addresses.end());
}

struct Resolver::Handover {
  void put(Resolution found) {
    const std::lock_guard lock(mutex);
    result = std::move(found);
    if (wakeup != nullptr) {
      wakeup->wake();
    }
  }

  /// Returns the result so far, and prevents any further use of `wakeup`.
  Resolution close() {
    const std::lock_guard lock(mutex);
    wakeup = nullptr;
    return std::move(result);
  }

  std::mutex mutex;
  Wakeup* wakeup = nullptr;
  Resolution result;
};

Resolver::Resolver(Loop& loop, std::string name, Done done)
    : name_(std::move(name)), done_(std::move(done)), wakeup_(loop, [this] { deliver(); }) {}

Resolver::~Resolver() {
  if (handover_ != nullptr) {
    static_cast<void>(handover_->close());
  }
}

void Resolver::resolve() {
  if (handover_ != nullptr) {
    return;
  }
  handover_ = std::make_shared<Handover>();
  handover_->wakeup = &wakeup_;
  try {
    std::thread([handover = handover_, name = name_] {
      handover->put(resolve_all(name));
    }).detach();
  } catch (const std::system_error& error) {
    handover_->put(make_error(std::string("can't start a thread: ") + error.what()));
  }
}

void Resolver::deliver() {
  const Resolution result = std::exchange(handover_, nullptr)->close();
  done_(result);
}

}  // namespace kindred::io
