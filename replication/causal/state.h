#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <span>

#include "replication/causal/context.h"
#include "replication/causal/dot.h"
#include "replication/causal/value.h"

namespace kindred {

/// Payload types. Those that a node does not know are carried untouched.
inline constexpr uint8_t kTypeString = 0;
/// Elements of a collection, each a version of its key: a hash's field with its value, a set's
/// member, a sorted set's member with its score (types/elements.h), what stands in a list
/// (types/list_places.h).
inline constexpr uint8_t kTypeHash = 1;
inline constexpr uint8_t kTypeSet = 2;
inline constexpr uint8_t kTypeSortedSet = 3;
inline constexpr uint8_t kTypeList = 4;
/// A stream's entries, groups and the rest of it (types/stream.h).
inline constexpr uint8_t kTypeStream = 6;
/// Says by `expire_at_ms` when the key's elements die; of several the newest counts. No value.
inline constexpr uint8_t kTypeEnd = 0xff;

/// One version of a key. Its bytes never change under its dot.
struct Sibling {
  Dot dot;
  uint64_t expire_at_ms = 0;  // cluster clock; 0: never
  Value value;
  uint8_t type = kTypeString;
  bool is_register = false;  // written by SET: dropped when under the floor

  bool expired(uint64_t now_ms) const { return expire_at_ms != 0 && expire_at_ms <= now_ms; }
  friend bool operator==(const Sibling&, const Sibling&) = default;
};

using Siblings = boost::container::small_vector<Sibling, 1>;

/// A key's full replicated state. Siblings are sorted by dot. A state with a context and no
/// sibling is a tombstone; a state without a context is "never written".
struct State {
  CausalContext context;
  Dot floor;  // highest register write known; zero: none
  /// Of a hint: the reap round that it is clean for (docs/design/reaping.md). 0 in copies. No part
  /// of what the state says: merge() leaves it 0, includes() and digest() don't look at it.
  uint64_t round = 0;
  Siblings siblings;

  bool never_written() const { return context.empty() && siblings.empty(); }
  const Sibling* find(const Dot& dot) const;
  bool has_live_sibling(uint64_t now_ms) const;
  /// The highest stamp anywhere in the state: a write that extends it must stamp above this.
  Stamp highest_stamp() const {
    const Stamp highest = std::max(context.highest_stamp(), floor.stamp);
    return siblings.empty() ? highest : std::max(highest, siblings.back().dot.stamp);
  }
  /// Whether it was written since that stamp, and shows nothing that was written before.
  bool is_newer_than(Stamp stamp) const;
  /// The highest dot that a later read could show or that hides others: floor or sibling.
  Dot highest_dot() const {
    return siblings.empty() ? floor : std::max(floor, siblings.back().dot);
  }
  /// Keeps borrowed values past the current step.
  void own();
  /// Makes it never written; keeps its memory.
  void clear() {
    context.clear();
    floor = Dot{};
    round = 0;
    siblings.clear();
  }

  friend bool operator==(const State&, const State&) = default;
};

/// Whether there is more to the key than versions of a string.
inline bool has_elements(const State& state) {
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type != kTypeString) {
      return true;
    }
  }
  return false;
}

/// When the siblings of a state die: a string by its own expiry, elements with the ends that their
/// collection was given (kTypeEnd). An end kills what was stamped before its time; what is later
/// belongs to a new life of the key. It counts no more once a newer one was written before it came.
/// Borrows nothing.
class Lifetimes {
 public:
  explicit Lifetimes(const State& state) {
    if (has_elements(state)) [[unlikely]] {
      find_ends(state);
    }
  }

  /// 0: never. A kTypeEnd shows nothing, so it counts as dead ever since.
  uint64_t dies_at_ms(const Sibling& sibling) const {
    return sibling.type == kTypeString ? sibling.expire_at_ms : element_dies_at_ms(sibling);
  }
  bool is_alive(const Sibling& sibling, uint64_t now_ms) const {
    const uint64_t at_ms = dies_at_ms(sibling);
    return at_ms == 0 || at_ms > now_ms;
  }
  /// Whether an element may be dead, or die.
  bool has_ends() const { return !ends_.empty(); }
  /// The end to come, by which the collection shows its expiry; 0: none.
  uint64_t next_end_ms(uint64_t now_ms) const;
  /// The last end that has come; 0: none.
  uint64_t last_end_ms(uint64_t now_ms) const;

 private:
  struct End {
    uint64_t set_ms = 0;  // when it was written
    uint64_t at_ms = 0;
  };

  void find_ends(const State& state);
  uint64_t element_dies_at_ms(const Sibling& sibling) const;

  boost::container::small_vector<End, 1> ends_;  // that count, the newest last
};

/// Joins two states of one key: commutative, associative, idempotent. A sibling survives if the
/// other side has it too or the other's context does not cover its dot; contexts join; the floor is
/// the higher one and drops registers under it (DESIGN: versions).
[[nodiscard]] State merge(const State& a, const State& b);

/// True where merge(held, incoming) == held, found without building the merge.
[[nodiscard]] bool includes(const State& held, const State& incoming);
/// Whether `held` knows of all events that `incoming` knows of.
[[nodiscard]] bool includes_context(const CausalContext& held, const CausalContext& incoming);

/// A 64-bit stand-in for (context, floor, dots): equal states have equal digests.
using Digest = uint64_t;
[[nodiscard]] Digest digest(const State& state);

/// From so many siblings on, a digest goes by the sum of digest_of() their dots, whatever their
/// order: who keeps that sum need not look at all of them after each change.
inline constexpr size_t kManyElements = 256;
[[nodiscard]] uint64_t digest_of(const Dot& dot);
[[nodiscard]] Digest digest_of_many(const CausalContext& context, const Dot& floor,
                                    uint64_t sum_of_dots);

/// From so many siblings on, reading all of them takes longer than a request may wait.
inline constexpr size_t kHugeElements = 65'536;

/// What a tombstone that all copies agree on needs no more: entries and single dots of actors that
/// are neither in use nor of a sibling. `in_use` is sorted. True if there was any.
bool prune(State& state, std::span<const ActorId> in_use);

/// Takes away what a flush made dead: siblings stamped at or below `flush_stamp`, and everything
/// when nothing in the state is newer. True if it changed the state.
bool apply_flush(State& state, Stamp flush_stamp);

/// Of all its siblings.
inline size_t value_bytes(const State& state) {
  size_t bytes = 0;
  for (const Sibling& sibling : state.siblings) {
    bytes += sibling.value.size();
  }
  return bytes;
}

}  // namespace kindred
