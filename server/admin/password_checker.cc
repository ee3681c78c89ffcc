#include "server/admin/password_checker.h"

#include <algorithm>

namespace kindred::admin {

PasswordChecker::Result PasswordChecker::check(const HttpRequest& request,
                                               const BasicCredentials& given,
                                               const access::Users& users, uint64_t now_ms) {
  const auto known = recovered_ms_.find(request.client.host);
  if (known != recovered_ms_.end() &&
      known->second > now_ms + (kFailuresAtOnce - 1) * kFailureIntervalMs) {
    HttpResponse response = plain_response(
        429, "Too many logins from this address have failed. Try again in a second.");
    response.extra = "Retry-After: 1\r\n";
    return response;
  }
  // Check an unknown user against a dummy, so that timing does not reveal which users exist.
  static const access::User kNobody{std::string()};
  std::shared_ptr<const access::User> user = users.find(given.user);
  if ((user != nullptr ? *user : kNobody).accepts_password(given.password)) {
    return user;
  }
  count_failure(request.client.host, now_ms);
  log_failure_(request, given.user);
  return plain_response(401, "The user name or password is wrong, or the user is disabled.");
}

void PasswordChecker::count_failure(const std::string& address, uint64_t now_ms) {
  if (recovered_ms_.size() == kAddressesMax && !recovered_ms_.contains(address)) {
    recovered_ms_.erase(std::ranges::min_element(recovered_ms_, {},
                                                 [](const auto& entry) { return entry.second; }));
  }
  uint64_t& recovered_ms = recovered_ms_[address];
  recovered_ms = std::max(recovered_ms, now_ms) + kFailureIntervalMs;
}

}  // namespace kindred::admin
