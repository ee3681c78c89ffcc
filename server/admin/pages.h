#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "server/access/users.h"
#include "server/admin/http_request.h"
#include "server/admin/http_response.h"
#include "server/metrics/metrics.h"

namespace kindred::admin {

enum class AdminPage : uint8_t { kIndex, kMetrics, kHealth, kReadiness, kRing };

struct AdminPageSpec {
  AdminPage page;
  std::string_view path;
  std::string_view what;
  /// The command that a user must be allowed to run to see the page, or empty for a public page.
  std::string_view command;
};
std::span<const AdminPageSpec> admin_pages();

/// The access control settings for the admin pages.
struct AdminAccess {
  const access::Users* users = nullptr;
  bool needs_login = false;  // Whether pages that are not public require authentication.
};

/// The result of routing a request: either the page to serve or an error response.
using AdminRoute = std::variant<AdminPage, HttpResponse>;
[[nodiscard]] AdminRoute route_request(const HttpRequest& request, const AdminAccess& access);

/// Returns the error response for a malformed or oversized request.
[[nodiscard]] HttpResponse bad_request_response(HttpRequestParser::Progress progress);

/// The functions below render the admin pages.
[[nodiscard]] HttpResponse index_page();
[[nodiscard]] HttpResponse health_page();
/// `why_not` is the reason why the node is not ready for clients, or empty if it is ready.
[[nodiscard]] HttpResponse readiness_page(std::string_view why_not);
[[nodiscard]] HttpResponse metrics_page(const metrics::NodeMetrics& metrics);
/// `reply` is the RESP3 reply to RING STATUS, or empty if the node has not joined a cluster yet.
[[nodiscard]] HttpResponse ring_page(std::string_view reply);

}  // namespace kindred::admin
