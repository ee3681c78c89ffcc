#pragma once

#include <compare>
#include <cstdint>

namespace kindred {

/// A random id that identifies a writer in version vectors. An actor is one replica of one
/// partition; the replica takes a new id whenever it may have lost data. Zero means "no actor". See
/// docs/design/requests.md.
using ActorId = uint64_t;

/// A hybrid logical timestamp: 48 bits of Unix milliseconds on the cluster clock, followed by a
/// 16-bit counter. It serves as the version counter, the last-write-wins order and the time of a
/// write.
using Stamp = uint64_t;

inline constexpr unsigned kStampCounterBits = 16;
/// HybridClock issues only multiples of this value. Stored timestamps need not be multiples.
inline constexpr Stamp kStampSpacing = 64;

/// Returns the time at which `stamp` was issued, in Unix milliseconds on the cluster clock.
constexpr uint64_t stamp_unix_ms(Stamp stamp) {
  return stamp >> kStampCounterBits;
}

/// Returns the lowest timestamp within the given millisecond.
constexpr Stamp stamp_at_ms(uint64_t unix_ms) {
  return unix_ms << kStampCounterBits;
}

/// The unique id of one write. Dots are ordered by timestamp and then by actor, so every node picks
/// the same winner among concurrent writes.
struct Dot {
  Stamp stamp = 0;
  ActorId actor = 0;

  constexpr bool is_zero() const { return stamp == 0; }
  friend constexpr auto operator<=>(const Dot&, const Dot&) = default;
};

/// The bits of an actor that repeat those of its node's id. They let diagnostics name the node that
/// made a write, even if it is down or has restarted. Replication never interprets them.
inline constexpr uint64_t kActorNodeBits = uint64_t{0xffff} << 32;

/// Returns an actor of the node `node_id`. Its other 48 bits come from `random`.
constexpr ActorId make_actor(uint64_t node_id, uint64_t random) {
  return (node_id & kActorNodeBits) | (random & ~kActorNodeBits);
}

/// Returns the writer id (actor) that a replica uses for log entries while it is leader. It must
/// differ from the id used for SETs. A version vector implies that all earlier writes of an actor
/// are known, so with a shared id, a SET would make unapplied log entries look already overwritten.
constexpr ActorId log_actor_of(ActorId replica_actor) {
  return replica_actor ^ ~kActorNodeBits;
}

constexpr bool may_be_actor_of(uint64_t node_id, ActorId actor) {
  return ((node_id ^ actor) & kActorNodeBits) == 0;
}

}  // namespace kindred
