#include "server/client/endpoint.h"

#include <charconv>

namespace kindred::client {

namespace {

template <typename Number>
bool parse_whole(std::string_view text, Number* number, int base = 10) {
  const auto [end, error] = std::from_chars(text.begin(), text.end(), *number, base);
  return error == std::errc() && end == text.end();
}

std::string percent_decoded(std::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    uint8_t byte = 0;
    const bool is_escape =
        text[i] == '%' && i + 2 < text.size() && parse_whole(text.substr(i + 1, 2), &byte, 16);
    decoded += is_escape ? static_cast<char>(byte) : text[i];
    i += is_escape ? 2 : 0;
  }
  return decoded;
}

}  // namespace

std::string Endpoint::address() const {
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" +
         std::to_string(port);
}

bool Endpoint::set_address(std::string_view text) {
  const size_t colon = text.rfind(':');
  uint16_t number = 0;
  if (colon == std::string_view::npos || colon == 0 || text.find('/') != std::string_view::npos ||
      !parse_whole(text.substr(colon + 1), &number) || number == 0) {
    return false;
  }
  const bool has_brackets = text.front() == '[' && text[colon - 1] == ']';
  host = has_brackets ? text.substr(1, colon - 2) : text.substr(0, colon);
  port = number;
  return true;
}

bool Endpoint::set_url(std::string_view url, std::optional<uint64_t>* database) {
  if (!url.starts_with("redis://") && !url.starts_with("rediss://")) {
    return false;
  }
  tls.is_enabled |= url.starts_with("rediss");
  url.remove_prefix(url.find("//") + 2);
  if (const size_t at = url.rfind('@'); at != std::string_view::npos) {
    std::string_view secret = url.substr(0, at);
    if (const size_t colon = secret.find(':'); colon != std::string_view::npos) {
      user = percent_decoded(secret.substr(0, colon));
      secret.remove_prefix(colon + 1);
    }
    password = secret.empty() ? password : percent_decoded(secret);
    url.remove_prefix(at + 1);
  }
  const std::string server(url.substr(0, url.find('/')));
  if (server.size() + 1 < url.size() &&
      !parse_whole(url.substr(server.size() + 1), &database->emplace())) {
    return false;
  }
  const bool has_port = server.find(':') != std::string::npos && !server.ends_with(']');
  return set_address(has_port ? server : server + ":" + std::to_string(port));
}

}  // namespace kindred::client
