#pragma once

#include <string>
#include <vector>

#include "server/config/config.h"

namespace kindred::config {

/// Returns the log line that lists the ignored Redis directives, or an empty string for none.
std::string ignored_directives_note(const Config& config);

/// Returns warnings about a valid configuration that may not do what the operator expects. Looks
/// for Redis's data files in `dir`, and changes nothing.
std::vector<std::string> startup_warnings(const Config& config);

}  // namespace kindred::config
