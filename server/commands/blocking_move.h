#pragma once

#include <cstdint>

#include "server/session/call.h"

namespace kindred {

/// Runs BLMOVE or BRPOPLPUSH at the client's node. Each attempt is a procedure, in which the
/// command does not block. A timeout of 0 means no limit.
void start_blocking_move(Call& call, uint64_t timeout_ms);

}  // namespace kindred
