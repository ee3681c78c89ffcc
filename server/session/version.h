#pragma once

#include <string_view>

namespace kindred::session {

/// The Redis version that Kindred is compatible with. Clients use it to detect features.
inline constexpr std::string_view kRedisVersion = "7.4.7";

}  // namespace kindred::session
