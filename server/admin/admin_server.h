#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/admin/pages.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"

namespace kindred::admin {

/// The HTTP/1.1 server for the admin pages. It limits connections and header sizes, rejects request
/// bodies and disconnects slow clients. It runs on worker 0's thread.
class AdminServer {
 public:
  static constexpr size_t kConnectionsMax = 64;
  /// The time allowed from the first to the last byte of a request header.
  static constexpr uint64_t kHeadMs = 5'000;
  /// The time allowed for a client to read a response, and between two requests.
  static constexpr uint64_t kIdleMs = 20'000;
  static constexpr uint64_t kWrongPasswordDelayMs = 500;

  /// Sends the response for a requested page. Only the first call has an effect, and only if the
  /// connection is still open.
  using Respond = std::function<void(HttpResponse response)>;
  struct Setup {
    std::vector<std::string> hosts;  // The numeric addresses to listen on.
    uint16_t port = 0;
    std::function<AdminAccess()> access;
    /// Returns true if protected mode must reject the connection.
    std::function<bool(int socket)> is_untrusted;
    /// Renders a page. It may call `respond` later, and the call is ignored if the server is gone.
    std::function<void(AdminPage page, const Respond& respond)> render;
  };

  /// Starts listening. Returns null and sets `error` on failure. `loop` must outlive the server.
  static std::unique_ptr<AdminServer> open(io::Loop& loop, Setup setup, std::string* error);
  ~AdminServer();

  uint16_t port() const { return listeners_.front()->port(); }

 private:
  class Client;

  AdminServer(io::Loop& loop, Setup setup);
  void accept(int socket);
  /// Disconnects the client that has been idle longest. Returns false if no client is idle.
  bool evict_idle_client();
  void render(uint64_t client, AdminPage page);

  io::Loop& loop_;
  const Setup setup_;
  std::vector<std::unique_ptr<io::TcpListener>> listeners_;
  std::map<uint64_t, std::unique_ptr<Client>> clients_;
  uint64_t last_client_ = 0;
  /// Pending responses hold weak references to this pointer to detect that the server was
  /// destroyed.
  std::shared_ptr<AdminServer*> self_ = std::make_shared<AdminServer*>(this);
};

}  // namespace kindred::admin
