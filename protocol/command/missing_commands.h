#pragma once

#include <string_view>

namespace kindred::commands {

// Returns true if `name` (case-insensitive) is a Redis 7.0 command that does not apply to Kindred.
// ACL rules may still name such commands, so that rules copied from Redis load. Thread-safe.
[[nodiscard]] bool is_missing_command(std::string_view name);

}  // namespace kindred::commands
