#include "server/tools/client/endpoint.h"

#include "replication/base/text.h"
#include "replication/membership/cluster.h"

namespace kindred::client {

namespace {

std::string percent_decoded(std::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool may_be_escape = text[i] == '%' && i + 2 < text.size();
    const auto byte = parse_number<uint8_t>(may_be_escape ? text.substr(i + 1, 2) : "", 16);
    decoded += byte ? static_cast<char>(*byte) : text[i];
    i += byte ? 2 : 0;
  }
  return decoded;
}

}  // namespace

std::string Endpoint::address() const {
  return membership::address_text({host, port});
}

bool Endpoint::set_address(std::string_view text) {
  const std::optional<membership::Address> parsed = membership::address_from_text(text);
  if (!parsed || text.find('/') != std::string_view::npos) {
    return false;
  }
  host = parsed->host;
  port = parsed->port;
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
  if (server.size() + 1 < url.size()) {
    *database = parse_number(url.substr(server.size() + 1));
    if (!*database) {
      return false;
    }
  }
  const bool has_port = server.find(':') != std::string::npos && !server.ends_with(']');
  return set_address(has_port ? server : server + ":" + std::to_string(port));
}

}  // namespace kindred::client
