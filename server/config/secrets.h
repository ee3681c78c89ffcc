#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "server/config/config.h"

namespace kindred::config {

// Functions that return a string return an error message that contains no secret, or an empty
// string on success. See docs/design/runtime.md.

inline constexpr size_t kClusterSecretBytesMin = 16;

/// Environment variables by name.
using Environment = std::map<std::string, std::string>;

/// Returns the member that a directive such as "requirepass" sets, or null if it is not a secret.
Secret Config::*secret_member(std::string_view directive);

/// Returns the non-empty variables of the null-terminated array that configure secrets, and
/// overwrites their values in the array, where `ps e` would show them.
Environment take_secret_variables(char** variables);
/// Overwrites the secrets in the process's arguments, where `ps` would show them.
void hide_secret_arguments(std::span<char*> arguments);

[[nodiscard]] std::string apply_environment(const Environment& environment, Config* config);
/// Reads the secrets that come from files, at startup.
[[nodiscard]] std::string read_secret_files(Config* config);
/// Reads those files again, except for pipes and engine settings. `config` is unspecified after an
/// error.
[[nodiscard]] std::string reread_secret_files(Config* config);
[[nodiscard]] std::string check_cluster_secrets(const Config& config);

}  // namespace kindred::config
