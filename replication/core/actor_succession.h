#pragma once

#include "replication/core/local_replicas.h"

namespace kindred {

/// Returns the next actor for a replica that needs a new one but has lost no data. Writes in
/// progress survive this change, whereas the random actor chosen after data loss fails them. The
/// result is 0 only if `actor` is 0.
constexpr ActorId successor_of(ActorId actor) {
  return actor * 0x9e3779b97f4a7c15ULL;
}

/// Returns false if the replica may have lost writes that it stored as `actor`.
inline bool has_kept_writes_of(const LocalReplica& copy, ActorId actor) {
  return copy.actor == actor || copy.actor == successor_of(actor);
}

}  // namespace kindred
