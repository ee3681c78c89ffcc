#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <variant>

#include "server/access/users.h"
#include "server/admin/http_request.h"
#include "server/admin/http_response.h"

namespace kindred::admin {

/// Checks the passwords that HTTP clients present, and limits how fast each address can guess. This
/// class is not thread-safe.
class PasswordChecker {
 public:
  /// An address may fail this many times at once, and then once per kFailureIntervalMs.
  static constexpr uint64_t kFailuresAtOnce = 10;
  static constexpr uint64_t kFailureIntervalMs = 1000;

  using LogFailure = std::function<void(const HttpRequest& request, const std::string& user)>;
  /// The authenticated user, or a response with status 401 or 429.
  using Result = std::variant<std::shared_ptr<const access::User>, HttpResponse>;

  explicit PasswordChecker(LogFailure log_failure) : log_failure_(std::move(log_failure)) {}

  /// `now_ms` is the monotonic time.
  [[nodiscard]] Result check(const HttpRequest& request, const BasicCredentials& given,
                             const access::Users& users, uint64_t now_ms);

 private:
  static constexpr size_t kAddressesMax = 1024;

  void count_failure(const std::string& address, uint64_t now_ms);

  const LogFailure log_failure_;
  /// The time at which each address has its full allowance again.
  std::map<std::string, uint64_t> recovered_ms_;
};

}  // namespace kindred::admin
