#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "replication/core/shard_core.h"

namespace kindred::core {

/// Calls `then`, possibly at once, when all that the partition's replica has passed to storage so
/// far has the configured durability. Writes complete in order, so it stores the replica's small
/// round mark again and waits for that.
inline void after_earlier_stores(ShardCore& core, uint16_t partition, Now now,
                                 std::function<void(bool ok, Now now)> then) {
  const LocalReplica& replica = core.replicas.at(partition);
  if (!replica.is_assigned() || !replica.knows_round ||
      replica.state == ReplicaState::kBootstrapping) {
    return then(false, now);
  }
  const StoreToken token = core.stores.next_token();
  const StoreStatus status = core.round_marks.save(partition, {}, token);
  status == StoreStatus::kPending ? core.stores.wait(token, std::move(then))
                                  : then(status == StoreStatus::kDone, now);
}

}  // namespace kindred::core
