#pragma once

#include "replication/core/copies.h"

namespace kindred {

/// A copy that may have lost something takes a random actor, which fails its writes under way. One
/// that needs a new actor and has lost nothing takes this one. Not 0, unless `actor` is.
constexpr ActorId successor_of(ActorId actor) {
  return actor * 0x9e3779b97f4a7c15ULL;
}

/// False where the copy may have lost what it stored as `actor`.
inline bool has_kept_writes_of(const Copy& copy, ActorId actor) {
  return copy.actor == actor || copy.actor == successor_of(actor);
}

}  // namespace kindred
