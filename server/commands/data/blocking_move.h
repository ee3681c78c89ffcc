#pragma once

#include <cstdint>

#include "server/session/call.h"

namespace kindred::commands {

/// Runs BLMOVE or BRPOPLPUSH. The waiting happens on the node that the client is connected to. Each
/// attempt to move an element is sent to the partition leader as an atomic, non-blocking request. A
/// timeout of 0 means no limit.
void start_blocking_move(Call& call, uint64_t timeout_ms);

}  // namespace kindred::commands
