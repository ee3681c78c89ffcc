#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "server/access/password.h"
#include "server/access/users.h"
#include "server/admin/admin_server.h"
#include "server/admin/pages.h"
#include "server/console/batch.h"

namespace kindred::console {

/// The logins to this node's console, each identified by a random token. All times are monotonic.
/// This class is not thread-safe.
class Logins {
 public:
  static constexpr uint64_t kIdleMs = uint64_t{30} * 60'000;
  static constexpr uint64_t kLifetimeMs = uint64_t{12} * 3'600'000;
  /// A further login replaces the user's least recently used one.
  static constexpr size_t kPerUserMax = 64;

  /// Records a login whose password has been checked, and returns its token.
  std::string add(const std::string& user, std::string_view password, uint64_t now_ms);
  /// Returns the login's user name and restarts its idle time, or returns nullopt if it has ended.
  std::optional<std::string> use(std::string_view token, uint64_t now_ms);
  void remove(std::string_view token) { logins_.erase(access::digest_of(token)); }
  /// Ends the logins that would not succeed with these users. Call this whenever the users change.
  void revoke_invalid(const access::Users& users);

 private:
  struct Login {
    std::string user;
    access::PasswordDigest password;
    uint64_t created_ms;
    uint64_t used_ms;

    bool has_expired(uint64_t now_ms) const {
      return now_ms >= used_ms + kIdleMs || now_ms >= created_ms + kLifetimeMs;
    }
  };

  void make_room_for(const std::string& user);

  /// Keyed by the token's digest, so that the duration of a lookup reveals nothing about tokens.
  std::map<access::PasswordDigest, Login> logins_;
};

/// What the console needs from its node.
class ConsolePorts {
 public:
  virtual ~ConsolePorts() = default;

  /// The result is valid until control returns to the event loop.
  virtual admin::AdminAccess current_access() = 0;
  /// Returns the number of databases that clients can select.
  virtual uint32_t database_count() = 0;
  /// Opens a RESP3 session that is logged in as `user` and has the addresses of `request`. Returns
  /// the client's end of its socket, or nullopt if the node cannot take the client.
  virtual std::optional<int> open_session(const admin::HttpRequest& request,
                                          std::shared_ptr<const access::User> user,
                                          uint8_t database) = 0;
  /// Calls `render` on a background thread, and then `respond` on the console's thread.
  virtual void render_in_background(std::function<admin::HttpResponse()> render,
                                    admin::Respond respond) = 0;
  virtual void log_login(const admin::HttpRequest& request, const std::string& user) = 0;
};

/// Serves the files and the API of the web console (docs/design/tools.md). It runs on worker 0's
/// thread.
class Console {
 public:
  /// The limit on running batches. Their connections cannot be evicted, so some must remain for
  /// probes.
  static constexpr size_t kBatchesMax = admin::AdminServer::kConnectionsMax / 2;
  static constexpr size_t kBatchBytesMax = size_t{2} << 20;
  /// The limit on the bodies of requests that need no login.
  static constexpr size_t kLoginBytesMax = 8192;

  /// Both arguments must outlive the console.
  Console(io::Loop& loop, ConsolePorts& ports) : loop_(loop), ports_(ports) {}

  /// Routes a request by its header. Returns nullopt if the path does not belong to the console.
  std::optional<admin::Route> route(const admin::HttpRequest& request);
  bool is_logged_in(const admin::HttpRequest& request) {
    return !request.token.empty() && user_of(request.token) != nullptr;
  }
  void users_changed() { logins_.revoke_invalid(ports_.current_access().users); }

 private:
  using Endpoint = void (Console::*)(const admin::HttpRequest&, const admin::Respond&);

  static Endpoint find_endpoint(std::string_view path);
  admin::Route route_to(Endpoint endpoint, const admin::HttpRequest& request);
  /// Returns the user as whom a request with this token acts, or null if it needs a login.
  std::shared_ptr<const access::User> user_of(std::string_view token);

  void describe_session(const admin::HttpRequest& request, const admin::Respond& respond);
  void log_in(const admin::HttpRequest& request, const admin::Respond& respond);
  void log_out(const admin::HttpRequest& request, const admin::Respond& respond);
  void run_commands(const admin::HttpRequest& request, const admin::Respond& respond);

  void start_batch(int socket, Batch batch, const admin::Respond& respond);
  void finish_batch(size_t count, const admin::Respond& respond, SessionPipe::Output result);

  io::Loop& loop_;
  ConsolePorts& ports_;
  Logins logins_;
  std::list<std::unique_ptr<SessionPipe>> batches_;
};

}  // namespace kindred::console
