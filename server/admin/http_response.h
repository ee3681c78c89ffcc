#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace kindred::admin {

struct HttpResponse {
  uint16_t status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body;
  std::string extra;  // Additional header lines, each ending in CR LF.
};

/// Sends the response to a request. Call it once, on the server's thread. It does nothing if the
/// connection or the server is gone.
using Respond = std::function<void(HttpResponse response)>;

HttpResponse json_response(std::string json);

/// Returns a plain-text response whose body is the single line `text`.
HttpResponse plain_response(uint16_t status, std::string_view text);

/// Serializes a response. `head_only` omits the body, as required for HEAD requests.
std::string response_bytes(const HttpResponse& response, bool head_only, bool keeps_alive);

}  // namespace kindred::admin
