#pragma once

#include <functional>
#include <memory>

#include "replication/ports/procedure.h"

namespace kindred::session {

class SessionHub;

/// Creates the object that runs a script, transaction or multi-key command at the partition leader,
/// for ShardPorts::make_procedure(). Returns null if `operation` is malformed. After the object has
/// suspended itself, it calls `wake` when it can continue. `hub` must outlive it.
[[nodiscard]] std::unique_ptr<Procedure> make_leader_procedure(SessionHub& hub,
                                                               const Operation& operation,
                                                               std::function<void()> wake);

}  // namespace kindred::session
