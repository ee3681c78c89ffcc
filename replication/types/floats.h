#pragma once

#include <cmath>
#include <string>
#include <string_view>

namespace kindred::types {

/// Parses a number by the rules of Redis's INCRBYFLOAT. Returns false if the text is invalid.
[[nodiscard]] bool parse_long_double(std::string_view text, long double* number);

/// Formats a number as Redis does, with 17 decimals and no trailing zeros or decimal point.
[[nodiscard]] std::string format_long_double(long double number);

inline bool is_finite(long double number) {
  return !std::isnan(number) && !std::isinf(number);
}

}  // namespace kindred::types
