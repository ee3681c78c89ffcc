#pragma once

#include <vector>

#include "replication/causal/element_bytes.h"
#include "replication/causal/state.h"

namespace kindred {

/// The causal context that DGET and DPUT return to a client. It records which writes the client has
/// seen, so that its next DPUT replaces exactly those. protocol/context encodes and authenticates
/// it.
struct ClientContext {
  CausalContext covered;
  Dot floor;

  bool empty() const { return covered.empty() && floor.is_zero(); }
  Stamp highest_stamp() const;
  friend bool operator==(const ClientContext&, const ClientContext&) = default;
};

/// The maximum number of entries in a client context. Further entries are left out, so the client's
/// next write does not replace the versions that they stand for.
inline constexpr size_t kClientContextEntriesMax = 64;

/// Returns the causal context for a DGET reply. To keep it small, it names only the writers of the
/// key's current versions. For a deleted key, it contains the entries of the version vector.
[[nodiscard]] ClientContext context_of_read(const State& state);

/// Returns the causal context for a DPUT reply: the context that the client sent (`given`) plus the
/// new write (`dot`). To keep it small, individually listed writes of `given` are omitted if the
/// version vector of `written`, the state after the write, already covers them.
[[nodiscard]] ClientContext context_of_put(const ClientContext& given, const State& written,
                                           const Dot& dot);

struct NewVersion {
  Dot dot;
  uint64_t expire_at_ms = 0;
  Value value;
  uint8_t type = kTypeString;
};

/// Applies a DPUT, or a DDEL if `version` is null. It replaces exactly the versions that `context`
/// covers.
void apply_put(State& state, const ClientContext& context, const Dot& dot,
               const NewVersion* version);

/// Applies a last-write-wins SET, or a DEL if `version` is null. It replaces all current versions.
/// It also raises State::floor, so that older SETs that arrive later are dropped.
void apply_register(State& state, const Dot& dot, const NewVersion* version);

/// Repeats a last-write-wins write with a higher timestamp (`dot`). It replaces the versions that
/// were known just after the first attempt, which `first_try` records.
void apply_restamp(State& state, const CausalContext& first_try, const Dot& dot,
                   const NewVersion* version);

/// The result of a command that creates or modifies a collection.
struct ElementsWrite {
  /// The elements that the collection has after the write. New elements have a zero dot until
  /// apply_elements() assigns their timestamps.
  Siblings left;
  /// If true, the write replaces the key's older content on all replicas, as SET does. Otherwise it
  /// replaces only the siblings that were read.
  bool replaces = false;
  /// The time at which the key last expired, or 0 if it never has. New elements need later
  /// timestamps.
  uint64_t last_expiry_ms = 0;
  /// True if a quorum confirmed the expiry, so that all replicas may drop the expired elements.
  bool is_expiry_confirmed = false;
};

/// Returns how many consecutive timestamps the write needs: one for each new element, and one more
/// if it replaces the key.
[[nodiscard]] Stamp stamps_of(const ElementsWrite& write);
/// Postpones the collection's expiry to just after the write's timestamp `stamp`, if it would come
/// earlier. An expiry removes only elements written before it, so elements timestamped by a fast
/// clock would otherwise never expire. This may increase stamps_of() by one.
void keep_expiry_after_write(ElementsWrite& write, Stamp stamp, uint64_t now_ms);

/// Returns the State::floor that discards the elements which expired at `expiry_ms`. No real write
/// has this id, so its writer is a dummy.
constexpr Dot floor_of_expiry(uint64_t expiry_ms) {
  return {stamp_at_ms(expiry_ms) - 1, ~ActorId{0}};
}
constexpr bool is_floor_of_expiry(const Dot& floor) {
  return floor.actor == ~ActorId{0};
}

/// The dummy writer of the State::floor that an eviction leaves.
inline constexpr ActorId kEvictionActor = ~ActorId{0} - 1;
/// Returns true for a tombstone whose key was evicted after its last SET, if any.
inline bool is_evicted(const State& state) {
  return state.floor.actor == kEvictionActor &&
         std::ranges::all_of(state.siblings, is_counter_reset);
}
/// Applies an eviction as the write `dot`. It removes all versions, and also discards older ones
/// that arrive later. Unlike DEL, it spares any SET that is newer than the removed versions.
void apply_eviction(State& state, const Dot& dot);

/// Applies a collection write to `state`. The write uses stamps_of(write) consecutive timestamps,
/// of which `dot` has the last. All existing timestamps of the key must be lower than these.
void apply_elements(State& state, const Dot& dot, ElementsWrite write);

/// Returns the number of string siblings, including expired ones.
[[nodiscard]] size_t strings_in(const State& state);
/// Returns the number of unexpired string siblings, which EXPIRE and PERSIST have to rewrite.
[[nodiscard]] size_t living_strings(const State& state, uint64_t now_ms);

/// Applies EXPIRE or PERSIST to a string as an atomic command. Each unexpired version is
/// rewritten as a new one that expires at `expire_at_ms`. The new versions keep their order and get
/// consecutive timestamps starting at `first`, which must not overflow. Expired versions are left
/// alone, because they may still be visible on a node with a slower clock.
///
/// Returns the highest new dot, or a zero dot if nothing changed.
Dot apply_expiry(State& state, ActorId actor, Stamp first, uint64_t expire_at_ms, uint64_t now_ms);

/// Applies EXPIRE or PERSIST to a string as the write `dot`, when other replicas may be accepting
/// writes of their own. The unexpired versions keep their dots, so the change can neither undo a
/// concurrent DEL nor overwrite a concurrent SET.
void change_ttl(State& state, const Dot& dot, uint64_t expire_at_ms, uint64_t now_ms);

}  // namespace kindred
