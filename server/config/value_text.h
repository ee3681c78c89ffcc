#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/config/config.h"

namespace kindred::config {

/// Parses an unsigned decimal number with no surrounding characters.
std::optional<uint64_t> parse_number(std::string_view text);
/// Parses a size such as "512mb", "64k" or "100". As in redis.conf, k, m and g are powers of 1000,
/// while kb, mb and gb are powers of 1024.
std::optional<uint64_t> parse_memory_size(std::string_view text);
/// Parses "HOST:PORT" or "[IPv6]:PORT".
std::optional<SeedAddress> parse_seed(std::string_view text);
std::string to_text(const SeedAddress& seed);

}  // namespace kindred::config
