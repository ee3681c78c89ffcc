#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string_view>
#include <system_error>

namespace kindred::types {

/// Parses a decimal integer as strictly as Redis: no plus sign, spaces or leading zeros.
inline bool parse_integer(std::string_view text, int64_t* number) {
  if (text.size() > 20 || (text.size() > 1 && text.front() == '0') || text.starts_with("-0")) {
    return false;
  }
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  return error == std::errc() && end == text.data() + text.size();
}

/// These wrap around on overflow, as the counters of a stream do in Redis.
inline int64_t wrapping_add(int64_t a, int64_t b) {
  return static_cast<int64_t>(static_cast<uint64_t>(a) + static_cast<uint64_t>(b));
}
inline int64_t wrapping_subtract(int64_t a, int64_t b) {
  return static_cast<int64_t>(static_cast<uint64_t>(a) - static_cast<uint64_t>(b));
}

/// A range of `count` consecutive indexes or ranks.
struct IndexRange {
  size_t first = 0;
  size_t count = 0;
};

/// Resolves inclusive bounds as LRANGE and ZRANGE do. Negative indexes count from the end, and the
/// result is limited to the `size` elements that exist.
inline IndexRange index_range(int64_t first, int64_t last, size_t size) {
  const auto length = static_cast<int64_t>(size);
  first = std::max<int64_t>(first < 0 ? first + length : first, 0);
  last = std::min(last < 0 ? last + length : last, length - 1);
  if (first > last) {
    return {};
  }
  return {static_cast<size_t>(first), static_cast<size_t>(last - first + 1)};
}

}  // namespace kindred::types
