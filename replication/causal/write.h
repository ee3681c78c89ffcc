#pragma once

#include <string_view>
#include <vector>

#include "replication/causal/state.h"

namespace kindred {

/// What a client's context carries: what it covers, and the floor it saw (DESIGN: what a context
/// may cover). Authenticated and encoded by protocol/context.
struct ClientContext {
  CausalContext covered;
  Dot floor;

  bool empty() const { return covered.empty() && floor.is_zero(); }
  Stamp highest_stamp() const;
  friend bool operator==(const ClientContext&, const ClientContext&) = default;
};

/// Entries that a client context holds at most; siblings of actors left out stay on the next write.
inline constexpr size_t kClientContextEntriesMax = 64;

/// DGET's context: entries for the actors of every sibling, and the floor. For a tombstone all
/// entries of its vector.
[[nodiscard]] ClientContext context_of_read(const State& state);

/// DPUT's context: the given one plus the write's own dot as a single dot, less single dots that
/// the coordinator's vector (`written`, the state after the write) covers.
[[nodiscard]] ClientContext context_of_put(const ClientContext& given, const State& written,
                                           const Dot& dot);

struct NewVersion {
  Dot dot;
  uint64_t expire_at_ms = 0;
  Value value;
  uint8_t type = kTypeString;
};

/// DPUT and DDEL: replaces exactly the versions that `context` covers. `version` null: a delete
/// that happened at `dot`.
void apply_put(State& state, const ClientContext& context, const Dot& dot,
               const NewVersion* version);

/// SET and DEL: replaces everything that the state holds and raises the floor.
void apply_register(State& state, const Dot& dot, const NewVersion* version);

/// A register write again under a higher dot, covering what the first try covered
/// (`first_try`: the state's context just after the first write), no more.
void apply_restamp(State& state, const CausalContext& first_try, const Dot& dot,
                   const NewVersion* version);

/// What a command leaves of a key that is, or becomes, a collection.
struct ElementsWrite {
  /// All siblings that stay. Those without a dot are new.
  Siblings left;
  /// It takes the place of all that the key held anywhere, as SET does; else of what was read.
  bool replaces = false;
  /// When the last life of the key ended; 0: none has. New elements must be stamped later.
  uint64_t ended_ms = 0;
  /// A quorum showed that it has, so what belongs to it is dead wherever it is.
  bool is_end_sure = false;
  /// Where a part of the key was read: the rest goes, too.
  bool drops_beside = false;
  /// Of that rest, those that were read after all; in any order. They stay only if `left` has them.
  std::vector<Dot> read_beside;
};

/// How many stamps below its dot, that one included, such a write takes: each new element has one.
[[nodiscard]] Stamp stamps_of(const ElementsWrite& write);
/// The lowest dot that it may have; 0: any.
[[nodiscard]] Stamp lowest_stamp(const ElementsWrite& write);
/// Lets the end to come be no earlier than the dot: where clocks or dots run ahead, new elements
/// would outlive it otherwise. May add one to stamps_of().
void keep_within_end(ElementsWrite& write, Stamp stamp, uint64_t now_ms);

/// Carries it out. Nothing in the state, or told to anybody, may be stamped above `dot` less
/// stamps_of().
void apply_elements(State& state, const Dot& dot, ElementsWrite write);

/// Versions of a string, expired ones too.
[[nodiscard]] size_t strings_in(const State& state);
/// Versions of a string that are alive: those that EXPIRE and PERSIST write again.
[[nodiscard]] size_t living_strings(const State& state, uint64_t now_ms);

/// EXPIRE, PERSIST of a string: every version alive at `now_ms` again with `expire_at_ms`, under
/// new dots of `actor` from `first` upwards in the old order; registers stay registers and raise
/// the floor. Expired siblings stay as they are: another node's clock may still show them. Returns
/// the highest dot given; uses as many stamps as there are live siblings, which must exist up to
/// the highest stamp there is. Where none lives: changes nothing, returns the zero dot.
Dot apply_expiry(State& state, ActorId actor, Stamp first, uint64_t expire_at_ms, uint64_t now_ms);

}  // namespace kindred
