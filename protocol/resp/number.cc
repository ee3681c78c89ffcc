#include "protocol/resp/number.h"

#include <array>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "protocol/resp/ascii.h"

namespace kindred::resp {

namespace {

constexpr size_t kMaxFloatText = size_t{5} * 1024;

}  // namespace

std::optional<int64_t> parse_int64(std::string_view text) {
  if (text.empty() || text.size() > 20) {
    return std::nullopt;
  }
  const bool negative = text.front() == '-';
  const std::string_view digits = text.substr(negative ? 1 : 0);
  if (digits.empty() || (digits.front() == '0' && (digits.size() > 1 || negative))) {
    return std::nullopt;
  }
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) {
    return std::nullopt;
  }
  return value;
}

std::optional<double> parse_double(std::string_view text) {
  if (text.empty() || text.size() >= kMaxFloatText || is_ascii_space(text.front())) {
    return std::nullopt;
  }
  std::array<char, kMaxFloatText> copy;
  std::memcpy(copy.data(), text.data(), text.size());
  copy[text.size()] = '\0';
  char* end = nullptr;
  errno = 0;
  const double value = std::strtod(copy.data(), &end);
  const bool out_of_range = errno == ERANGE && (std::isinf(value) || value == 0);
  if (end != copy.data() + text.size() || std::isnan(value) || out_of_range) {
    return std::nullopt;
  }
  return value;
}

std::string format_double(double value) {
  if (std::isinf(value)) {
    return value > 0 ? "inf" : "-inf";
  }
  if (std::isnan(value)) {
    return "nan";
  }
  std::array<char, 64> digits;
  const int length = std::snprintf(digits.data(), digits.size(), "%.17g", value);
  return std::string(digits.data(), static_cast<size_t>(length));
}

}  // namespace kindred::resp
