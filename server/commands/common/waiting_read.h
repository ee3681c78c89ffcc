#pragma once

#include <string>
#include <vector>

#include "replication/causal/dot.h"
#include "server/commands/common/key_wait.h"
#include "server/session/call.h"

namespace kindred::commands {

/// Runs XREAD BLOCK on several streams. Each attempt is a procedure, so that it sees all streams at
/// one moment, and the client waits between the attempts (docs/design/blocking.md).
void run_waiting_read(session::Call& call, const KeyWait::Options& options);

/// What an attempt has seen of a stream that had no entry for the client.
struct StreamPosition {
  std::string id = {};  // The id argument for the next attempt, which is never "$".
  Stamp last_write = 0;

  static void fields(auto& io, auto& self) { io(self.id, self.last_write); }
};

/// Returns true in the handler of such an attempt.
[[nodiscard]] bool is_waiting_read(session::Call& call);
/// Ends an attempt that has found no entry.
void reply_positions(session::Call& call, const std::vector<StreamPosition>& positions);

}  // namespace kindred::commands
