#pragma once

#include <span>

#include "replication/types/transaction.h"
#include "server/session/call.h"

// What the two ways share in which EXEC runs a queue as one: as a list of actions, or on a draft.

namespace kindred {

/// True where a read has failed or a watched key has moved: EXEC is answered then. The `reads`
/// begin with those of the watched keys.
[[nodiscard]] bool ends_exec(Call& call, std::span<const Outcome> reads,
                             std::span<const WatchedKey> watched);

/// True where the transaction has failed, or was too much for one step of a shard: EXEC is answered
/// then.
[[nodiscard]] bool ends_as_one(Call& call, const Outcome& outcome, bool is_watched);

/// The queue can't run as one: it is sent like a pipeline, or refused after WATCH.
void exec_apart(Call& call, bool is_watched);

/// Of a transaction on `key`: the most that an action asks for (DPUT ... W 3), and never less than
/// is configured.
[[nodiscard]] QuorumSpec quorum_of_actions(SessionHub& hub, const KeyRef& key,
                                           std::span<const TransactionProgram::Action> actions);

}  // namespace kindred
