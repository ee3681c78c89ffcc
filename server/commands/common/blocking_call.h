#pragma once

#include <cstdint>

#include "replication/ports/blocking.h"
#include "server/session/call.h"

namespace kindred::commands {

/// Runs a command that blocks until it can consume an element, such as BLPOP
/// (docs/design/blocking.md). A leader runs the command's handler in a procedure, and runs it again
/// after a write to a key that it has used, until its reply is not null. A timeout of 0 means no
/// limit.
void run_blocking(session::Call& call, const Demand& demand, uint64_t timeout_ms);

/// Returns true in the handler of such a command if it has already found nothing.
[[nodiscard]] bool has_waited(session::Call& call);

}  // namespace kindred::commands
