#include "server/node/admin_port.h"

#include <sys/socket.h>
#include <unistd.h>

#include "server/session/diagnostics/observers.h"
#include "server/session/permissions.h"

namespace kindred::node {

namespace {

/// Describes a login for the log. The client chose the name, so it is shortened and quoted.
std::string login_text(const admin::HttpRequest& request, const std::string& user) {
  constexpr size_t kLoggedNameBytesMax = 128;
  const std::string name[] = {user.substr(0, kLoggedNameBytesMax)};
  return "user=" + session::command_text(name) + " addr=" + io::to_text(request.client);
}

void describe_http_client(const admin::HttpRequest& request, session::ClientInfo* info) {
  info->peer_address = io::to_text(request.client);
  info->local_address = io::to_text(request.local);
  info->name = "console";
  info->is_console = true;
}

}  // namespace

AdminPort::AdminPort(const NodeContext& context, const Listeners& listeners,
                     const UserDirectory& users, NodeStatus& status)
    : context_(context),
      listeners_(listeners),
      users_(users),
      status_(status),
      passwords_(std::bind_front(&AdminPort::log_failed_login, this)),
      console_(context.workers.main_loop(), *this),
      server_(context.workers.main_loop(), std::bind_front(&AdminPort::route, this),
              std::bind_front(&console::Console::is_logged_in, &console_)) {}

Result<> AdminPort::open() {
  const config::Config& config = *context_.config;
  const auto client_tls = [this] { return listeners_.client_tls(); };
  for (const std::string& host : config.bind) {
    if (config.admin_port != 0) {
      KINDRED_TRY(server_.listen({host, config.admin_port}, nullptr, config.ipv6_only));
    }
    if (config.admin_tls_port != 0) {
      KINDRED_TRY(server_.listen({host, config.admin_tls_port}, client_tls, config.ipv6_only));
    }
  }
  return {};
}

admin::Route AdminPort::route(const admin::HttpRequest& request) {
  if (listeners_.is_untrusted(request.client)) {
    return admin::refusal(403,
                          "Protected mode: only local connections are accepted until the "
                          "default user has a password");
  }
  if (std::optional<admin::Route> to_console = console_.route(request)) {
    return std::move(*to_console);
  }
  const auto to_page = admin::route_request(request, current_access());
  KINDRED_TRY(to_page);
  return [this, page = *to_page](const admin::HttpRequest&, const admin::Respond& respond) {
    status_.render_page(page, respond);
  };
}

admin::AdminAccess AdminPort::current_access() {
  return {*context_.config, *users_.current(), passwords_, io::Loop::mono_us() / 1000};
}

uint32_t AdminPort::database_count() {
  session::SessionHub& hub = context_.workers.main().hub();
  hub.refresh();
  return hub.gateway().database_count();
}

// maxclients does not apply, because an operator needs the console most when the node is full.
std::optional<int> AdminPort::open_session(const admin::HttpRequest& request,
                                           std::shared_ptr<const access::User> user,
                                           uint8_t database) {
  int ends[2];
  if (context_.state.is_stopping ||
      ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0) {
    return std::nullopt;
  }
  context_.shared.client_count.fetch_add(1, std::memory_order_relaxed);
  session::Session* const session = context_.workers.main().serve({ends[0], nullptr});
  if (session == nullptr) {
    ::close(ends[1]);
    return std::nullopt;
  }
  describe_http_client(request, &session->info());
  session->set_user(std::move(user), /*authenticated=*/true);
  session->select(database);
  session->replies().writer().set_version(resp::RespVersion::kResp3);
  return ends[1];
}

void AdminPort::render_in_background(std::function<admin::HttpResponse()> render,
                                     admin::Respond respond) {
  // The node's own background thread writes files, so a stalled disk would block the console.
  const auto response = std::make_shared<admin::HttpResponse>();
  context_.workers.main().background().run_in_order(
      [response, job = std::move(render)] { *response = job(); },
      [response, done = std::move(respond)] { done(std::move(*response)); });
}

void AdminPort::log_login(const admin::HttpRequest& request, const std::string& user) {
  context_.log.detail("Console login: " + login_text(request, user));
}

void AdminPort::log_failed_login(const admin::HttpRequest& request, const std::string& user) {
  // The name could be a password that was typed into the wrong field.
  context_.log.write(config::LogVerbosity::kWarning,
                     "Failed login on the admin port: " + login_text(request, user));
  // Client libraries expect each entry of ACL LOG to describe a complete session.
  session::SessionHub& hub = context_.workers.main().hub();
  context_.workers.main().state().refresh_now();
  if (session::Session* const session = hub.open("", "", -1)) {
    describe_http_client(request, &session->info());
    session::log_failed_login(*session, "AUTH", user);
    hub.close(session->id());
  }
}

}  // namespace kindred::node
