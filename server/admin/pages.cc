#include "server/admin/pages.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "protocol/command/command_table.h"
#include "protocol/resp/reply_parser.h"
#include "server/admin/browser_checks.h"
#include "server/admin/reply_json.h"
#include "server/metrics/metrics.h"

namespace kindred::admin {

namespace {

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

std::optional<HttpResponse> check_login(const HttpRequest& request, std::string_view command,
                                        const AdminAccess& access) {
  const std::optional<BasicCredentials> given = basic_credentials(request.authorization);
  PasswordChecker::Result result =
      given ? access.passwords.check(request, *given, access.users, access.now_ms)
            : plain_response(401, "This page requires a user name and password");
  if (auto* refusal = std::get_if<HttpResponse>(&result)) {
    refusal->extra += "WWW-Authenticate: Basic realm=\"Kindred\", charset=\"UTF-8\"\r\n";
    return *refusal;
  }
  if (!may_run(*std::get<0>(result), command)) {
    return plain_response(403, "This user lacks permission for the command behind this page");
  }
  return std::nullopt;
}

std::optional<HttpResponse> check_access(const HttpRequest& request, const AdminPageSpec& page,
                                         const AdminAccess& access) {
  // Prometheus may know the node by any name.
  if (page.page != AdminPage::kMetrics || request.is_from_browser) {
    if (auto refusal = check_host(request, access.config)) {
      return refusal;
    }
  }
  const bool is_open =
      !access.users.login_needed() && may_run(access.users.default_user(), page.command);
  return is_open ? std::nullopt : check_login(request, page.command, access);
}

}  // namespace

std::optional<HttpResponse> check_read_only(const HttpRequest& request) {
  if (request.method != "GET" && request.method != "HEAD") {
    HttpResponse response = plain_response(405, "This page supports only GET and HEAD");
    response.extra = "Allow: GET, HEAD\r\n";
    return response;
  }
  if (request.content_length != 0) {
    return plain_response(413, "This page takes no request body");
  }
  return std::nullopt;
}

AdminRoute route_request(const HttpRequest& request, const AdminAccess& access) {
  const auto* const page = std::ranges::find(kPages, request.path, &AdminPageSpec::path);
  if (page == std::end(kPages)) {
    return plain_response(404, "Page not found; try /, /metrics, /healthz, /readyz or /ring");
  }
  std::optional<HttpResponse> refusal = check_read_only(request);
  if (!refusal && !page->command.empty()) {
    refusal = check_access(request, *page, access);
  }
  return refusal ? AdminRoute(*refusal) : page->page;
}

HttpResponse health_page() {
  return plain_response(200, "ok");
}

HttpResponse readiness_page(std::string_view why_not) {
  return why_not.empty() ? plain_response(200, "ready") : plain_response(503, why_not);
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
