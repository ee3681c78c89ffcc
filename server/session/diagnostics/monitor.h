#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"

namespace kindred::session {

/// Returns whether the command's arguments may contain passwords.
[[nodiscard]] bool may_hold_secrets(const commands::CommandSpec& spec);

/// Returns views of `args` with each password replaced by "(redacted)".
[[nodiscard]] std::vector<std::string_view> redacted_args(const commands::CommandSpec& spec,
                                                          std::span<const std::string_view> args);

/// Formats a command on one line as it would be typed in redis-cli, with quotes where necessary.
[[nodiscard]] std::string command_text(std::span<const std::string> words);

/// Formats a MONITOR line as Redis does, with the time, the address and the quoted arguments.
[[nodiscard]] std::string monitor_line(uint64_t now_ms, uint8_t database,
                                       std::string_view peer_address,
                                       std::span<const std::string_view> args);

}  // namespace kindred::session
