// Socket addresses, the interfaces of this machine, and host names.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "replication/base/result.h"
#include "server/io/loop.h"

namespace kindred::io {

/// A numeric IPv4 or IPv6 address and a port, or the absolute path of a Unix socket and port 0.
struct SocketAddress {
  std::string host;
  uint16_t port = 0;

  bool is_unix() const { return host.starts_with('/'); }
};

/// Formats an address as "127.0.0.1:7001" or "[::1]:7001".
std::string to_text(const SocketAddress& address);
/// Resolves a host name to a numeric address, or returns an empty string on failure. This call
/// blocks.
std::string resolve_host(const std::string& host);
/// Returns whether an address is a loopback address, including IPv4-mapped ones (::ffff:127.0.0.1).
bool is_loopback(const std::string& numeric_host);

/// Returns the local address of a socket. The host is empty on failure.
SocketAddress address_of(int socket);
/// Returns the remote address of a connected socket, or the path of a Unix socket. The host is
/// empty on failure.
SocketAddress peer_of(int socket);

/// Converts an address to a sockaddr. Returns false if the host is not a numeric IP address.
[[nodiscard]] bool to_sockaddr(const SocketAddress& address, sockaddr_storage* out);
SocketAddress from_sockaddr(const sockaddr_storage& address);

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

/// The addresses of a host. There is at least one, and they are numeric, sorted and distinct.
using Resolution = Result<std::vector<std::string>>;

/// Returns all addresses of a host. This call blocks.
Resolution resolve_all(const std::string& host);

/// Looks up one host name without blocking the loop. A call of getaddrinfo() cannot be cancelled,
/// so it runs on a detached thread. On libuv's thread pool, an unresponsive name server would delay
/// other work and the exit of the process.
class Resolver {
 public:
  using Done = std::function<void(const Resolution&)>;

  /// `done` receives each result on the loop's thread.
  Resolver(Loop& loop, std::string name, Done done);
  /// Abandons a lookup in progress without waiting for it.
  ~Resolver();

  /// Starts a lookup, unless one is in progress.
  void resolve();

 private:
  struct Handover;

  void deliver();

  const std::string name_;
  const Done done_;
  Wakeup wakeup_;
  std::shared_ptr<Handover> handover_;  // Shared with the thread while a lookup is in progress.
};

}  // namespace kindred::io
