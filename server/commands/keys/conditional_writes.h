#pragma once

#include "server/commands/common/options.h"

namespace kindred::commands {

/// Runs a SET whose options include a comparison.
void compare_and_set(Call& call, const StringOptions& options);

}  // namespace kindred::commands
