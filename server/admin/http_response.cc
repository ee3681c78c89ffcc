#include "server/admin/http_response.h"

#include <ostream>  // Beast uses this header without including it.

#include <boost/beast/http/status.hpp>

namespace kindred::admin {

namespace {

// Vue compiles the console's templates in the browser, which requires 'unsafe-eval'.
constexpr std::string_view kSecurityHeaders =
    "Cache-Control: no-store\r\n"
    "Content-Security-Policy: default-src 'none'; script-src 'self' 'unsafe-eval'; "
    "style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n"
    "Referrer-Policy: same-origin\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "X-Frame-Options: DENY\r\n";

}  // namespace

HttpResponse json_response(std::string json) {
  return {.content_type = "application/json", .body = std::move(json) + "\n", .extra = ""};
}

HttpResponse plain_response(uint16_t status, std::string_view text) {
  HttpResponse response;
  response.status = status;
  response.body.assign(text).append("\n");
  return response;
}

std::string response_bytes(const HttpResponse& response, bool head_only, bool keeps_alive) {
  const auto reason =
      boost::beast::http::obsolete_reason(boost::beast::http::int_to_status(response.status));
  std::string out = "HTTP/1.1 " + std::to_string(response.status) + " ";
  out.append(reason.data(), reason.size()).append("\r\n");
  out.append("Content-Type: ").append(response.content_type).append("\r\n");
  out.append("Content-Length: ").append(std::to_string(response.body.size())).append("\r\n");
  out.append(kSecurityHeaders);
  out.append(response.extra);
  out.append(keeps_alive ? "Connection: keep-alive\r\n\r\n" : "Connection: close\r\n\r\n");
  if (!head_only) {
    out.append(response.body);
  }
  return out;
}

}  // namespace kindred::admin
