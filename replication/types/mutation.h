#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"

namespace kindred {

/// The sibling that a plain GET shows: the highest dot among those not expired (resolver `lww`).
/// Null where none lives. Lives as long as `state`. Of a key with elements: one of these, which
/// tells no more than that; see collection_of().
[[nodiscard]] const Sibling* winner(const State& state, uint64_t now_ms);

/// What a read-modify-write makes of a key's state. Pure: the caller stamps and stores.
struct Mutation {
  enum class Effect : uint8_t {
    kNothing,       // `outcome` is the answer, nothing is written
    kRegister,      // one register write of `value` over everything read
    kDelete,        // a register delete
    kKeepSiblings,  // every live sibling again, under a new dot, with `expire_at_ms`
    kElements,      // what `elements` says
  };
  Effect effect = Effect::kNothing;
  Value value;
  uint64_t expire_at_ms = 0;
  ElementsWrite elements;
  Outcome outcome;  // what the client is told once the write is through
};

/// Elements of the key beside those of the state that a request is run on, as it needs none of
/// them.
struct Beside {
  size_t count = 0;     // of one type, as a client counts them
  size_t siblings = 0;  // with hidden versions, and what a stream has beside its entries
  uint64_t bytes = 0;
  uint8_t type = kTypeString;
};

struct MutationLimits {
  uint64_t value_bytes_max = 512ULL << 20;
  size_t siblings_max = SIZE_MAX;  // of one field
  Beside beside = {};
};

/// Computes `operation` (kModify, but not kElements) on what was read. `old`: what a client is
/// shown of `state`, null where nothing lives. What it comes to for a collection is Workspace's.
[[nodiscard]] Mutation mutate(const Operation& operation, const State& state, const Sibling* old,
                              uint64_t now_ms, const MutationLimits& limits);

/// Makes of what was read what is written, under `dot`. `keyspace` may be null. False where there
/// is no room below the dot: of several versions that get a new expiry each needs a stamp of its
/// own.
[[nodiscard]] bool apply_mutation(const Dot& dot, const Keyspace* keyspace, Mutation& mutation,
                                  uint64_t now_ms, State* state);

}  // namespace kindred
