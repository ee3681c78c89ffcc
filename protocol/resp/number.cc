#include "protocol/resp/number.h"

#include <array>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <cstring>

#include "protocol/resp/ascii.h"

namespace kindred::resp {

namespace {

constexpr size_t kMaxFloatText = size_t{5} * 1024;

/// Writes the positive number with these significant digits and this decimal exponent. The choice
/// between plain and scientific notation is the same as in Redis.
std::string place_decimal_point(std::string digits, int exponent) {
  const int fraction_digits = static_cast<int>(digits.size()) - 1 - exponent;
  if (fraction_digits <= 0 && fraction_digits > -8) {
    return digits.append(static_cast<size_t>(-fraction_digits), '0');
  }
  if (fraction_digits > 0 && (fraction_digits < 7 || std::abs(exponent) < 4)) {
    return exponent >= 0
               ? digits.insert(static_cast<size_t>(exponent) + 1, 1, '.')
               : std::string("0.").append(static_cast<size_t>(-exponent - 1), '0').append(digits);
  }
  if (digits.size() > 1) {
    digits.insert(1, 1, '.');
  }
  return digits.append(exponent < 0 ? "e" : "e+").append(std::to_string(exponent));
}

std::string format_magnitude(double value) {
  if (value <= 0x1p62 && value == std::trunc(value)) {
    return std::to_string(static_cast<int64_t>(value));
  }
  std::array<char, 32> text{};
  std::to_chars(text.data(), &text.back(), value, std::chars_format::scientific);
  char* const exponent = std::strchr(text.data(), 'e');
  std::string digits(text.data(), exponent);
  std::erase(digits, '.');
  return place_decimal_point(std::move(digits),
                             static_cast<int>(std::strtol(exponent + 1, nullptr, 10)));
}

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
  return std::signbit(value) ? std::string("-").append(format_magnitude(-value))
                             : format_magnitude(value);
}

}  // namespace kindred::resp
