#pragma once

#include "server/commands/common/async.h"

namespace kindred::commands {

/// Reads the keys of a command such as MGET with `flags`, like gather(). If it returns true, the
/// outcomes of the strict keys show one moment. Otherwise the caller must not reply: either the
/// command has failed, or it runs again at a leader, with its keys locked.
Async<bool> read_snapshot(Call& call, GatherOptions options, OpFlags flags,
                          FunctionRef<void(size_t position, Outcome& outcome)> take);

}  // namespace kindred::commands
