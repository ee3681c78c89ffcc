#pragma once

#include <cstdint>

#include "server/session/call.h"

namespace kindred::commands {

/// Implements LMPOP, BLMPOP, ZMPOP and BZMPOP.
void run_multi_pop(Call& call, uint8_t type);

/// Implements BLPOP, BRPOP, BZPOPMIN and BZPOPMAX.
void run_blocking_pop(Call& call, uint8_t type, bool is_from_end);

}  // namespace kindred::commands
