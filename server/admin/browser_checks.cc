#include "server/admin/browser_checks.h"

#include <algorithm>

#include "protocol/resp/ascii.h"
#include "server/io/socket_address.h"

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

}  // namespace

std::optional<HttpResponse> check_host(const HttpRequest& request, const config::Config& config) {
  const std::string name = host_name(request.host);
  const auto matches = [&](const std::string& allowed) {
    return !allowed.empty() && (allowed.starts_with('.') ? name.ends_with(host_name(allowed))
                                                         : name == host_name(allowed));
  };
  sockaddr_storage address;
  // Browsers always send a Host header.
  if (request.host.empty() || name == "localhost" || io::to_sockaddr({name, 0}, &address) ||
      matches(config.announce_host) || std::ranges::any_of(config.admin_hosts, matches)) {
    return std::nullopt;
  }
  return plain_response(403,
                        "This node does not know the host name in the URL. Use its IP address, or "
                        "add the name to the admin-hosts directive.");
}

std::optional<HttpResponse> check_origin(const HttpRequest& request) {
  // A proxy may terminate TLS, so a request without TLS can come from an HTTPS page.
  const bool is_own_origin = request.origin.empty() ||
                             request.origin == "https://" + request.host ||
                             (!request.uses_tls && request.origin == "http://" + request.host);
  if (!is_own_origin || (!request.fetch_site.empty() && request.fetch_site != "same-origin")) {
    return plain_response(403,
                          "Requests from other sites are refused. If you use a proxy, make it pass "
                          "the Host header unchanged.");
  }
  // A browser sends this type to another origin only after a CORS preflight, which always fails.
  if (resp::lower_case(request.content_type.substr(0, request.content_type.find(';'))) !=
      "application/json") {
    return plain_response(415, "The Content-Type must be application/json.");
  }
  return std::nullopt;
}

}  // namespace kindred::admin
