#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

// Parses and formats numbers as Redis does. All functions are thread-safe.

namespace kindred::resp {

// Parses a decimal 64-bit integer. Rejects a leading '+', spaces, leading zeros and "-0".
[[nodiscard]] std::optional<int64_t> parse_int64(std::string_view text);

// Parses a number as strtod does in the C locale, including hexadecimal and "inf". Rejects NaN,
// surrounding spaces, overflow, underflow to zero, and text of 5 KiB or more.
[[nodiscard]] std::optional<double> parse_double(std::string_view text);

// Formats a number as ZSCORE does: with the fewest digits that identify it, or as "inf" or "-inf".
[[nodiscard]] std::string format_double(double value);

}  // namespace kindred::resp
