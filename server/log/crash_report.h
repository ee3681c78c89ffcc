#pragma once

#include <string>
#include <vector>

#include "server/config/config.h"

// Logs the requests that a node was executing when it dies on a signal or a failed assertion. See
// docs/design/runtime.md.
namespace kindred::logging {

/// Installs the signal handlers. Call it once, before any thread starts.
void report_crashes(const config::Config& config);
/// Includes the calling thread in the report until it ends, and gives it a stack on which an
/// overflow of its own can be reported. Repeated calls have no effect.
void report_crashes_of_thread();
/// Sets the names by which the report identifies users. Only one thread may call this.
void set_reported_users(std::vector<std::string> names);

}  // namespace kindred::logging
