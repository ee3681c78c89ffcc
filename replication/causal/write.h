#pragma once

#include <string_view>
#include <vector>

#include "replication/causal/state.h"

namespace kindred {

/// The causal context that DGET and DPUT give to a client: the versions and the floor that the
/// client has seen. protocol/context encodes and authenticates it.
struct ClientContext {
  CausalContext covered;
  Dot floor;

  bool empty() const { return covered.empty() && floor.is_zero(); }
  Stamp highest_stamp() const;
  friend bool operator==(const ClientContext&, const ClientContext&) = default;
};

/// The maximum number of entries in a client context. The client's next write does not replace
/// siblings whose actors were left out.
inline constexpr size_t kClientContextEntriesMax = 64;

/// Returns the context for a DGET reply: the floor and an entry for each sibling's actor. For a
/// tombstone, it contains the entries of the version vector.
[[nodiscard]] ClientContext context_of_read(const State& state);

/// Returns the context for a DPUT reply: `given` plus the write's own dot. Individual dots of
/// `given` are omitted if the version vector of `written`, the state after the write, covers them.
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

/// Applies a last-write-wins SET, or a DEL if `version` is null. It replaces all siblings and
/// raises the floor.
void apply_register(State& state, const Dot& dot, const NewVersion* version);

/// Repeats a last-write-wins write with a higher dot. `first_try` is the state's context just after
/// the first attempt, and determines which siblings are replaced.
void apply_restamp(State& state, const CausalContext& first_try, const Dot& dot,
                   const NewVersion* version);

/// The result of a command that creates or modifies a collection.
struct ElementsWrite {
  /// The siblings that remain after the write. New ones have no dot yet.
  Siblings left;
  /// If true, the write replaces the key's older content on all replicas, as SET does. Otherwise it
  /// replaces only the siblings that were read.
  bool replaces = false;
  /// The time at which the key last expired, or 0 if it never has. New elements need later
  /// timestamps.
  uint64_t ended_ms = 0;
  /// True if a quorum confirmed the expiry, so that all replicas may drop the expired elements.
  bool is_expiry_confirmed = false;
  /// True if the command read only a subset of the collection but also removes all other elements.
  bool drops_unread = false;
  /// The elements that the command read outside its initial subset, in any order. They are removed
  /// unless `left` contains them.
  std::vector<Dot> read_outside_subset;
};

/// Returns how many consecutive timestamps the write needs: one for each new element, and one more
/// if it replaces the key.
[[nodiscard]] Stamp stamps_of(const ElementsWrite& write);
/// Returns the lowest timestamp that the write's dot may have, or 0 if there is no limit.
[[nodiscard]] Stamp lowest_stamp(const ElementsWrite& write);
/// Moves the collection's future expiry time past `stamp` if necessary. Otherwise elements written
/// with a fast clock would survive the expiry. This may increase stamps_of() by one.
void keep_expiry_after_write(ElementsWrite& write, Stamp stamp, uint64_t now_ms);

/// Applies the write, using the stamps_of(write) timestamps that end at `dot`. All existing
/// timestamps of the key must be lower than these.
void apply_elements(State& state, const Dot& dot, ElementsWrite write);

/// Returns the number of string siblings, including expired ones.
[[nodiscard]] size_t strings_in(const State& state);
/// Returns the number of unexpired string siblings, which EXPIRE and PERSIST have to rewrite.
[[nodiscard]] size_t living_strings(const State& state, uint64_t now_ms);

/// Applies EXPIRE or PERSIST to a string by rewriting each unexpired sibling with `expire_at_ms`.
/// The siblings keep their order and get consecutive timestamps from `first`, which must not
/// overflow. Last-write-wins siblings also raise the floor. Expired siblings are left alone,
/// because they may still be visible on a node with a slower clock. Returns the highest new dot, or
/// a zero dot if nothing changed.
Dot apply_expiry(State& state, ActorId actor, Stamp first, uint64_t expire_at_ms, uint64_t now_ms);

}  // namespace kindred
