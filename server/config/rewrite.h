#pragma once

#include <string>
#include <string_view>

#include "server/config/config.h"

namespace kindred::config {

/// Implements CONFIG REWRITE. Updates the runtime-settable directives in `text` to match `config`
/// and stores the result in `*rewritten`. Comments, line order and all other lines are preserved,
/// and new directives are appended. Included files are read, but not changed. Returns an error if
/// `text` cannot be parsed, otherwise an empty string.
[[nodiscard]] std::string rewrite_config(const std::string& file, std::string_view text,
                                         const Config& config, std::string* rewritten);

}  // namespace kindred::config
