#pragma once

#include <functional>
#include <memory>

#include "replication/ports/procedure.h"

namespace kindred {

class SessionHub;

/// Implements ShardPorts::make_procedure() with the hub's command handlers and Lua engine. The
/// procedure calls `wake` to end a suspension. `hub` outlives it.
[[nodiscard]] std::unique_ptr<Procedure> make_leader_procedure(SessionHub& hub,
                                                               const Operation& operation,
                                                               std::function<void()> wake);

}  // namespace kindred
