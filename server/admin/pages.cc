#include "server/admin/pages.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "protocol/command/command_table.h"
#include "protocol/resp/reply_parser.h"
#include "server/metrics/prometheus.h"

namespace kindred::admin {

namespace {

constexpr AdminPageSpec kPages[] = {
    {AdminPage::kIndex, "/", "This list.", ""},
    {AdminPage::kMetrics, "/metrics", "The INFO metrics in Prometheus format.", "info"},
    {AdminPage::kHealth, "/healthz", "Returns 200 while the process is running.", ""},
    {AdminPage::kReadiness, "/readyz",
     "Returns 200 if the node is ready for clients, otherwise 503 with the reason.", ""},
    {AdminPage::kRing, "/ring", "RING STATUS as JSON.", "ring|status"},
};

/// Returns the authenticated user, or null if the credentials are missing or wrong.
std::shared_ptr<const access::User> user_of(const HttpRequest& request,
                                            const access::Users& users) {
  const std::optional<BasicCredentials> given = basic_credentials(request.authorization);
  const std::shared_ptr<const access::User> user = given ? users.find(given->user) : nullptr;
  return user != nullptr && user->accepts_password(given->password) ? user : nullptr;
}

bool may_run(const access::User& user, std::string_view command) {
  const std::vector<std::string_view> words = access::words_of(command, "|");
  const commands::CommandSpec* spec = commands::find_command_by_full_name(command);
  return spec != nullptr && user.check(*spec, words).denial == access::Denial::kNone;
}

HttpResponse ask_for_login(const HttpRequest& request) {
  HttpResponse response = plain_response(401, "This page requires a user name and password");
  response.extra = "WWW-Authenticate: Basic realm=\"Kindred\", charset=\"UTF-8\"\r\n";
  response.delayed = !request.authorization.empty();
  return response;
}

nlohmann::ordered_json json_of(const resp::Reply& reply) {
  using Json = nlohmann::ordered_json;
  switch (reply.type) {
    case resp::ReplyType::kInteger:
      return reply.integer;
    case resp::ReplyType::kDouble:
      return reply.number;
    case resp::ReplyType::kBoolean:
      return reply.integer != 0;
    case resp::ReplyType::kNull:
    case resp::ReplyType::kNullArray:
      return nullptr;
    case resp::ReplyType::kMap: {
      Json object = Json::object();
      for (size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
        object[reply.elements[i].text] = json_of(reply.elements[i + 1]);
      }
      return object;
    }
    case resp::ReplyType::kArray:
    case resp::ReplyType::kSet:
    case resp::ReplyType::kPush: {
      Json array = Json::array();
      for (const resp::Reply& element : reply.elements) {
        array.push_back(json_of(element));
      }
      return array;
    }
    case resp::ReplyType::kSimpleString:
    case resp::ReplyType::kError:
    case resp::ReplyType::kBulk:
    case resp::ReplyType::kVerbatim:
    case resp::ReplyType::kBigNumber:
      break;
  }
  return reply.text;
}

}  // namespace

std::span<const AdminPageSpec> admin_pages() {
  return kPages;
}

AdminRoute route_request(const HttpRequest& request, const AdminAccess& access) {
  if (request.method != "GET" && request.method != "HEAD") {
    HttpResponse response = plain_response(405, "Only GET and HEAD are supported");
    response.extra = "Allow: GET, HEAD\r\n";
    return response;
  }
  if (request.has_body) {
    return plain_response(413, "Request bodies are not supported");
  }
  const auto* const page =
      std::find_if(std::begin(kPages), std::end(kPages),
                   [&](const AdminPageSpec& spec) { return spec.path == request.path; });
  if (page == std::end(kPages)) {
    return plain_response(404, "Page not found; see / for the list of pages");
  }
  if (access.needs_login && !page->command.empty()) {
    const std::shared_ptr<const access::User> user = user_of(request, *access.users);
    if (user == nullptr) {
      return ask_for_login(request);
    }
    if (!may_run(*user, page->command)) {
      return plain_response(403, "This user lacks permission for the command behind this page");
    }
  }
  return page->page;
}

HttpResponse bad_request_response(HttpRequestParser::Progress progress) {
  return progress == HttpRequestParser::Progress::kTooLarge
             ? plain_response(431, "The request header exceeds 8192 bytes")
             : plain_response(400, "Malformed HTTP/1.1 request");
}

HttpResponse index_page() {
  HttpResponse response;
  response.content_type = "text/html; charset=utf-8";
  response.body =
      "<!DOCTYPE html>\n<html lang=\"en\"><title>Kindred</title>\n<h1>Kindred</h1>\n<ul>\n";
  for (const AdminPageSpec& page : kPages) {
    response.body.append("<li><a href=\"").append(page.path).append("\">").append(page.path);
    response.body.append("</a> ").append(page.what).append("</li>\n");
  }
  response.body += "</ul>\n</html>\n";
  return response;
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
  HttpResponse response;
  response.content_type = "application/json";
  // Names may contain arbitrary bytes, but JSON requires UTF-8, so replace invalid sequences.
  response.body = json_of(status.elements.front())
                      .dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) +
                  "\n";
  return response;
}

}  // namespace kindred::admin
