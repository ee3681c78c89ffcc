// The pages of the admin port, and the checks that decide who may use the port.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "server/access/users.h"
#include "server/admin/http.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"

namespace kindred::admin {

// These checks keep other web sites from using the admin port through an operator's browser.

/// Prevents DNS rebinding: the Host header must be one that an attacker's DNS server cannot
/// control.
Checked<> check_host(const HttpRequest& request, const config::Config& config);

/// Prevents cross-site request forgery: the request must come from one of this port's own pages, or
/// not from a page at all.
Checked<> check_origin(const HttpRequest& request);

/// Checks the passwords that HTTP clients present, and limits how fast each address can guess. This
/// class is not thread-safe.
class PasswordChecker {
 public:
  /// An address may fail this many times at once, and then once per kFailureIntervalMs.
  static constexpr uint64_t kFailuresAtOnce = 10;
  static constexpr uint64_t kFailureIntervalMs = 1000;

  using LogFailure = std::function<void(const HttpRequest& request, const std::string& user)>;

  explicit PasswordChecker(LogFailure log_failure) : log_failure_(std::move(log_failure)) {}

  /// Returns the authenticated user, or a response with status 401 or 429. `now_ms` is the
  /// monotonic time.
  Checked<std::shared_ptr<const access::User>> check(const HttpRequest& request,
                                                     const BasicCredentials& given,
                                                     const access::Users& users, uint64_t now_ms);

 private:
  static constexpr size_t kAddressesMax = 1024;

  void count_failure(const std::string& address, uint64_t now_ms);

  const LogFailure log_failure_;
  /// The time at which each address has its full allowance again.
  std::map<std::string, uint64_t> recovered_ms_;
};

enum class AdminPage : uint8_t { kMetrics, kHealth, kReadiness, kRing };

/// The current state that decides who may use the admin port.
struct AdminAccess {
  const config::Config& config;
  const access::Users& users;
  PasswordChecker& passwords;
  uint64_t now_ms;  // The monotonic time.
};

/// Refuses a request unless it is a GET or HEAD without a body.
Checked<> check_read_only(const HttpRequest& request);

/// Returns the page to serve.
Checked<AdminPage> route_request(const HttpRequest& request, const AdminAccess& access);

[[nodiscard]] HttpResponse health_page();
[[nodiscard]] HttpResponse readiness_page(const Result<>& ready);
[[nodiscard]] HttpResponse metrics_page(const metrics::NodeMetrics& metrics);
/// `reply` is the RESP3 reply to RING STATUS, or empty if the node has not joined a cluster yet.
[[nodiscard]] HttpResponse ring_page(std::string_view reply);

}  // namespace kindred::admin
