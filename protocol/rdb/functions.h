#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::rdb {

/// Builds a FUNCTION DUMP payload that Redis 7.0 accepts: the library sources, the RDB version and
/// a checksum.
[[nodiscard]] std::string encode_functions(std::span<const std::string_view> libraries);

/// Extracts the library sources from a FUNCTION RESTORE payload, up to `bytes_max` in total. On
/// failure, returns nullopt and sets `error` to Redis's error text. Thread-safe.
[[nodiscard]] std::optional<std::vector<std::string>> decode_functions(std::string_view payload,
                                                                       uint64_t bytes_max,
                                                                       std::string* error);

}  // namespace kindred::rdb
