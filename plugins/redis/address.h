// The address and credentials of the backing Redis server.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kindred::plugins::redis {

struct Address {
  std::string host;  // If empty, `unix_path` is used.
  std::uint16_t port = 6379;
  std::string unix_path;
  std::string user;  // Empty for the default user.
  std::string password;
  std::uint32_t database = 0;

  // Formats the address for messages, without the password.
  std::string text() const;
};

// Parses redis://[[user]:password@]host[:port][/database] or
// unix://[[user]:password@]/path[?db=database]. An IPv6 host needs brackets. The user and password
// are not percent-decoded.
std::optional<Address> parse_address(std::string_view url);

}  // namespace kindred::plugins::redis
