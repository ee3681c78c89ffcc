#include "server/admin/pages.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>

#include "protocol/command/command_table.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/reply_parser.h"
#include "server/admin/http.h"
#include "server/io/address.h"
#include "server/metrics/metrics.h"

namespace kindred::admin {

namespace {

/// Returns a Host header in lower case, without its port, brackets or final dot.
std::string host_name(std::string_view host) {
  const size_t colon = host.find_last_not_of("0123456789");
  if (colon != std::string_view::npos && host[colon] == ':') {
    host = host.substr(0, colon);
  }
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
  } else if (host.ends_with('.')) {
    host.remove_suffix(1);
  }
  return resp::lower_case(host);
}

struct AdminPageSpec {
  AdminPage page;
  std::string_view path;
  /// The command that a user must be allowed to run to see the page, or empty for a public page.
  std::string_view command;
};

constexpr AdminPageSpec kPages[] = {
    {AdminPage::kMetrics, "/metrics", "info"},
    {AdminPage::kHealth, "/healthz", ""},
    {AdminPage::kReadiness, "/readyz", ""},
    {AdminPage::kRing, "/ring", "ring|status"},
};

bool may_run(const access::User& user, std::string_view command) {
  const std::vector<std::string_view> words = access::words_of(command, "|");
  const commands::CommandSpec* spec = commands::find_command_by_full_name(command);
  return spec != nullptr && user.check(*spec, words).denial == access::Denial::kNone;
}

Checked<> check_login(const HttpRequest& request, std::string_view command,
                      const AdminAccess& access) {
  const std::optional<BasicCredentials> given = basic_credentials(request.authorization);
  auto user = given ? access.passwords.check(request, *given, access.users, access.now_ms)
                    : refusal(401, "This page requires a user name and password");
  if (!user) {
    user.error().extra += "WWW-Authenticate: Basic realm=\"Kindred\", charset=\"UTF-8\"\r\n";
    return make_error(user.error());
  }
  if (!may_run(**user, command)) {
    return refusal(403, "This user lacks permission for the command behind this page");
  }
  return {};
}

Checked<> check_access(const HttpRequest& request, const AdminPageSpec& page,
                       const AdminAccess& access) {
  // Prometheus may know the node by any name.
  if (page.page != AdminPage::kMetrics || request.is_from_browser) {
    KINDRED_TRY(check_host(request, access.config));
  }
  const bool is_open =
      !access.users.login_needed() && may_run(access.users.default_user(), page.command);
  return is_open ? Checked<>() : check_login(request, page.command, access);
}

}  // namespace

Checked<> check_host(const HttpRequest& request, const config::Config& config) {
  const std::string name = host_name(request.host);
  const auto matches = [&](const std::string& allowed) {
    return !allowed.empty() && (allowed.starts_with('.') ? name.ends_with(host_name(allowed))
                                                         : name == host_name(allowed));
  };
  // Browsers always send a Host header.
  if (request.host.empty() || name == "localhost" || io::is_numeric(name) ||
      matches(config.announce_host) || std::ranges::any_of(config.admin_hosts, matches)) {
    return {};
  }
  return refusal(403,
                 "This node does not know the host name in the URL. Use its IP address, or "
                 "add the name to the admin-hosts directive.");
}

Checked<> check_origin(const HttpRequest& request) {
  // A proxy may terminate TLS, so a request without TLS can come from an HTTPS page.
  const bool is_own_origin = request.origin.empty() ||
                             request.origin == "https://" + request.host ||
                             (!request.uses_tls && request.origin == "http://" + request.host);
  if (!is_own_origin || (!request.fetch_site.empty() && request.fetch_site != "same-origin")) {
    return refusal(403,
                   "Requests from other sites are refused. If you use a proxy, make it pass "
                   "the Host header unchanged.");
  }
  // A browser sends this type to another origin only after a CORS preflight, which always fails.
  if (resp::lower_case(request.content_type.substr(0, request.content_type.find(';'))) !=
      "application/json") {
    return refusal(415, "The Content-Type must be application/json.");
  }
  return {};
}

Checked<std::shared_ptr<const access::User>> PasswordChecker::check(const HttpRequest& request,
                                                                    const BasicCredentials& given,
                                                                    const access::Users& users,
                                                                    uint64_t now_ms) {
  const auto known = recovered_ms_.find(request.client.host);
  if (known != recovered_ms_.end() &&
      known->second > now_ms + (kFailuresAtOnce - 1) * kFailureIntervalMs) {
    return refusal(429, "Too many logins from this address have failed. Try again in a second.",
                   "Retry-After: 1\r\n");
  }
  // Check an unknown user against a dummy, so that timing does not reveal which users exist.
  static const access::User kNobody{std::string()};
  std::shared_ptr<const access::User> user = users.find(given.user);
  if ((user != nullptr ? *user : kNobody).accepts_password(given.password)) {
    return user;
  }
  count_failure(request.client.host, now_ms);
  log_failure_(request, given.user);
  return refusal(401, "The user name or password is wrong, or the user is disabled.");
}

void PasswordChecker::count_failure(const std::string& address, uint64_t now_ms) {
  if (recovered_ms_.size() == kAddressesMax && !recovered_ms_.contains(address)) {
    recovered_ms_.erase(std::ranges::min_element(recovered_ms_, {},
                                                 [](const auto& entry) { return entry.second; }));
  }
  uint64_t& recovered_ms = recovered_ms_[address];
  recovered_ms = std::max(recovered_ms, now_ms) + kFailureIntervalMs;
}

Checked<> check_read_only(const HttpRequest& request) {
  if (request.method != "GET" && request.method != "HEAD") {
    return refusal(405, "This page supports only GET and HEAD", "Allow: GET, HEAD\r\n");
  }
  if (request.content_length != 0) {
    return refusal(413, "This page takes no request body");
  }
  return {};
}

Checked<AdminPage> route_request(const HttpRequest& request, const AdminAccess& access) {
  const auto* const page = std::ranges::find(kPages, request.path, &AdminPageSpec::path);
  if (page == std::end(kPages)) {
    return refusal(404, "Page not found; try /, /metrics, /healthz, /readyz or /ring");
  }
  KINDRED_TRY(check_read_only(request));
  if (!page->command.empty()) {
    KINDRED_TRY(check_access(request, *page, access));
  }
  return page->page;
}

HttpResponse health_page() {
  return plain_response(200, "ok");
}

HttpResponse readiness_page(const Result<>& ready) {
  return ready ? plain_response(200, "ready") : plain_response(503, ready.error());
}

HttpResponse metrics_page(const metrics::NodeMetrics& metrics) {
  HttpResponse response;
  response.content_type = "text/plain; version=0.0.4; charset=utf-8";
  response.body = metrics::metrics_text(metrics);
  return response;
}

HttpResponse ring_page(std::string_view reply) {
  resp::ReplyParser parser;
  parser.feed(reply);
  resp::Reply status;
  if (parser.next(status) != resp::ReplyStatus::kReply || status.elements.size() != 1) {
    return plain_response(503, "This node is not in a cluster yet");
  }
  std::string json;
  append_json(status.elements.front(), &json);
  return json_response(nlohmann::ordered_json::parse(json).dump(2));
}

}  // namespace kindred::admin
