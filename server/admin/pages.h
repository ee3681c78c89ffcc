#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "server/access/users.h"
#include "server/admin/http_request.h"
#include "server/admin/http_response.h"
#include "server/admin/password_checker.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"

namespace kindred::admin {

enum class AdminPage : uint8_t { kMetrics, kHealth, kReadiness, kRing };

/// The current state that decides who may use the admin port.
struct AdminAccess {
  const config::Config& config;
  const access::Users& users;
  PasswordChecker& passwords;
  uint64_t now_ms;  // The monotonic time.
};

/// Returns the response with which to refuse a request unless it is a GET or HEAD without a body.
[[nodiscard]] std::optional<HttpResponse> check_read_only(const HttpRequest& request);

/// The result of routing a request: either the page to serve or an error response.
using AdminRoute = std::variant<AdminPage, HttpResponse>;
[[nodiscard]] AdminRoute route_request(const HttpRequest& request, const AdminAccess& access);

[[nodiscard]] HttpResponse health_page();
/// `why_not` is the reason why the node is not ready for clients, or empty if it is ready.
[[nodiscard]] HttpResponse readiness_page(std::string_view why_not);
[[nodiscard]] HttpResponse metrics_page(const metrics::NodeMetrics& metrics);
/// `reply` is the RESP3 reply to RING STATUS, or empty if the node has not joined a cluster yet.
[[nodiscard]] HttpResponse ring_page(std::string_view reply);

}  // namespace kindred::admin
