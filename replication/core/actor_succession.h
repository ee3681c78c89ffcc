#pragma once

#include "replication/core/local_replicas.h"

namespace kindred {

/// Returns the next writer id (actor) for a replica that needs a new one but has lost no data. The
/// id is derived from the old one, so writes in progress can recognise it and continue. After a
/// data loss, the new id is random and those writes fail. The result is 0 only if `actor` is 0.
constexpr ActorId successor_of(ActorId actor) {
  return actor * 0x9e3779b97f4a7c15ULL;
}

/// Returns false if the replica may have lost writes that it stored under the writer id `actor`.
inline bool has_kept_writes_of(const LocalReplica& copy, ActorId actor) {
  return copy.actor == actor || copy.actor == successor_of(actor);
}

}  // namespace kindred
