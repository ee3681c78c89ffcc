#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/config/config.h"
#include "server/config/secrets.h"

namespace kindred::config {

enum class StartAction { kRun, kCheckConfig, kShowHelp, kShowVersion, kShowDirectivesPage };

struct [[nodiscard]] LoadedConfig {
  std::string error;  // One line for each problem, or empty if `config` is valid.
  StartAction action = StartAction::kRun;
  Config config;
};

/// Parses the command line `[FILE.conf] [-] [--directive value ...]`, reads the file and resolves
/// host names. Flags override the environment, which overrides standard input (`-`) and the file.
/// `config.log_format` is set even after an error.
LoadedConfig load_config(const std::vector<std::string>& arguments,
                         const Environment& environment = {});

/// Applies the text of a configuration file without checking constraints between directives. `file`
/// is used only in error messages.
[[nodiscard]] std::string apply_config_text(const std::string& file, std::string_view text,
                                            Config* config);

}  // namespace kindred::config
