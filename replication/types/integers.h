#pragma once

#include <charconv>
#include <cstdint>
#include <string_view>
#include <system_error>

namespace kindred {

/// Parses a decimal integer as strictly as Redis: no plus sign, spaces or leading zeros.
inline bool parse_integer(std::string_view text, int64_t* number) {
  if (text.empty() || text.size() > 20) {
    return false;
  }
  const std::string_view digits = text.front() == '-' ? text.substr(1) : text;
  const bool leading_zero = digits.size() > 1 && digits.front() == '0';
  if (digits.empty() || leading_zero || text == "-0") {
    return false;
  }
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace kindred
