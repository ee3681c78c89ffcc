// Conversions between numbers and text that do not have to match Redis.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

namespace kindred {

/// Parses an integer with no surrounding characters. Returns nullopt if it does not fit.
template <typename Number = uint64_t>
std::optional<Number> parse_number(std::string_view text, int base = 10) {
  Number number = 0;
  const char* const end = text.data() + text.size();
  const auto [parsed_to, error] = std::from_chars(text.data(), end, number, base);
  return error == std::errc() && parsed_to == end ? std::optional(number) : std::nullopt;
}

/// Returns a byte in the form \xNN, which redis-cli and redis.conf understand.
inline std::string escaped_byte(char byte) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  const auto value = static_cast<uint8_t>(byte);
  return {'\\', 'x', kDigits[value >> 4], kDigits[value & 0xf]};
}

}  // namespace kindred
