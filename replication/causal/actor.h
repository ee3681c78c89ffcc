#pragma once

#include <cstdint>

#include "replication/causal/dot.h"

namespace kindred {

/// The bits of an actor that repeat those of its node's id. They let diagnostics name the node that
/// made a write, even if it is down or has restarted. Replication never interprets them.
inline constexpr uint64_t kActorNodeBits = uint64_t{0xffff} << 32;

/// Returns an actor of the node `node_id`. Its other 48 bits come from `random`.
constexpr ActorId make_actor(uint64_t node_id, uint64_t random) {
  return (node_id & kActorNodeBits) | (random & ~kActorNodeBits);
}

constexpr bool may_be_actor_of(uint64_t node_id, ActorId actor) {
  return ((node_id ^ actor) & kActorNodeBits) == 0;
}

}  // namespace kindred
