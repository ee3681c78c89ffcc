#pragma once

#include <string_view>

namespace kindred::commands {

// Returns true if `name` (case-insensitive) is a Redis or Valkey command that Kindred lacks.
// ACL rules may still name such commands, so that rules copied from Redis load. Thread-safe.
[[nodiscard]] bool is_missing_command(std::string_view name);

// Returns whether `name` (case-insensitive) belongs to a well-known Redis module. Thread-safe.
[[nodiscard]] bool is_module_command(std::string_view name);
/// Returns whether Redis has this CLUSTER subcommand but Kindred does not.
[[nodiscard]] bool is_missing_cluster_subcommand(std::string_view name);

}  // namespace kindred::commands
