#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/admin/http.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"
#include "server/tls/tls_context.h"

namespace kindred::admin {

/// Answers a request whose body has arrived. It may call `respond` later, but `request` is valid
/// only during the call.
using Handler = std::function<void(const HttpRequest& request, const Respond& respond)>;
/// Either the handler for a request, or the response that refuses it and closes the connection.
using Route = Checked<Handler>;

/// The HTTP/1.1 server of the admin ports. When it runs out of connections or memory, it
/// disconnects the client for which it has waited longest, so slow clients cannot keep others out.
/// Clients that have not logged in go first. It runs on worker 0's thread.
class AdminServer {
 public:
  static constexpr size_t kConnectionsMax = 128;
  /// The limit on the incomplete requests and unsent responses of all connections.
  static constexpr size_t kBufferedBytesMax = size_t{32} << 20;
  /// The time allowed from the first to the last byte of a request header.
  static constexpr uint64_t kHeadMs = 5'000;
  /// The time allowed for a client to send a body, to read a response, and between two requests.
  static constexpr uint64_t kIdleMs = 20'000;

  /// Routes a request by its header. It must refuse bodies that are too long to keep in memory.
  using Router = std::function<Route(const HttpRequest& request)>;
  /// Returns the TLS context for a new connection.
  using CurrentTls = std::function<const tls::TlsContext*()>;

  /// Returns whether a request belongs to a valid login.
  using IsLoggedIn = std::function<bool(const HttpRequest& request)>;

  /// `loop` must outlive the server.
  AdminServer(io::Loop& loop, Router router, IsLoggedIn is_logged_in = nullptr);
  ~AdminServer();

  /// Adds a listening address, which uses TLS unless `tls` is null.
  Result<> listen(const io::SocketAddress& address, const CurrentTls& tls = nullptr,
                  bool ipv6_only = false);
  /// Returns the port of the first listening address.
  uint16_t port() const { return listeners_.front()->port(); }

 private:
  class Client;

  void accept(int socket, const tls::TlsContext* tls);
  /// Disconnects the slowest client that buffers at least `bytes_min`. Returns false if all such
  /// clients are waiting for a handler.
  bool evict_slowest(size_t bytes_min);
  size_t buffered_bytes() const;
  void limit_memory();
  Respond responder(uint64_t client);

  io::Loop& loop_;
  const Router router_;
  const IsLoggedIn is_logged_in_;
  std::vector<std::unique_ptr<io::TcpListener>> listeners_;
  std::map<uint64_t, std::unique_ptr<Client>> clients_;
  uint64_t last_client_ = 0;
  io::Timer memory_check_{loop_, [this] { limit_memory(); }};
  /// Pending responses hold weak references to this pointer to detect that the server was
  /// destroyed.
  std::shared_ptr<AdminServer*> self_ = std::make_shared<AdminServer*>(this);
};

}  // namespace kindred::admin
