#pragma once

#include <string>

#include "server/admin/admin_server.h"
#include "server/console/console.h"
#include "server/node/listeners.h"
#include "server/node/node_context.h"
#include "server/node/node_status.h"
#include "server/node/user_directory.h"

namespace kindred::node {

/// Serves the web console, the probes and the metrics on admin-port and admin-tls-port.
class AdminPort final : private console::ConsolePorts {
 public:
  AdminPort(const NodeContext& context, const Listeners& listeners, const UserDirectory& users,
            NodeStatus& status);

  /// Opens the ports that are set.
  Result<> open();
  void users_changed() { console_.users_changed(); }

 private:
  admin::Route route(const admin::HttpRequest& request);
  void log_failed_login(const admin::HttpRequest& request, const std::string& user);

  admin::AdminAccess current_access() override;
  uint32_t database_count() override;
  std::optional<int> open_session(const admin::HttpRequest& request,
                                  std::shared_ptr<const access::User> user,
                                  uint8_t database) override;
  void render_in_background(std::function<admin::HttpResponse()> render,
                            admin::Respond respond) override;
  void log_login(const admin::HttpRequest& request, const std::string& user) override;

  const NodeContext& context_;
  const Listeners& listeners_;
  const UserDirectory& users_;
  NodeStatus& status_;
  admin::PasswordChecker passwords_;
  console::Console console_;
  admin::AdminServer server_;
};

}  // namespace kindred::node
