#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "replication/base/text.h"

namespace kindred::config {

/// Parses a size such as "512mb", "64k" or "100". As in redis.conf, k, m and g are powers of 1000,
/// while kb, mb and gb are powers of 1024.
std::optional<uint64_t> parse_memory_size(std::string_view text);

}  // namespace kindred::config
