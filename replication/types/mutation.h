#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"

namespace kindred {

/// Returns the last-write-wins version, which is the unexpired sibling with the highest dot, or
/// null. The pointer refers into `state`. For a collection it only shows that the key exists; use
/// collection_of() instead.
[[nodiscard]] const Sibling* winner(const State& state, uint64_t now_ms);

/// The computed result of a read-modify-write. The caller assigns its timestamp and stores it.
struct Mutation {
  enum class Effect : uint8_t {
    kNothing,       // Writes nothing.
    kRegister,      // Replaces all versions that were read with `value`.
    kDelete,        // Deletes the key.
    kKeepSiblings,  // Rewrites every live sibling with a new dot and `expire_at_ms`.
    kElements,      // Applies the collection update in `elements`.
  };
  Effect effect = Effect::kNothing;
  Value value;
  uint64_t expire_at_ms = 0;
  ElementsWrite elements;
  Outcome outcome;  // The reply to send once the write succeeds.
};

/// A summary of the elements that were omitted from a state because the request does not need them.
struct OmittedElements {
  size_t count = 0;     // The number of omitted elements that a client would count.
  size_t siblings = 0;  // Also counts hidden versions and stream metadata.
  uint64_t bytes = 0;
  uint8_t type = kTypeString;
};

struct MutationLimits {
  uint64_t value_bytes_max = 512ULL << 20;
  size_t siblings_max = SIZE_MAX;  // The maximum number of concurrent versions of a value.
  OmittedElements beside = {};
};

/// Computes a kModify operation other than kElements. `old` is the value that a client sees in
/// `state`, or null if the key does not exist. For a collection, Workspace interprets the result.
[[nodiscard]] Mutation mutate(const Operation& operation, const State& state, const Sibling* old,
                              uint64_t now_ms, const MutationLimits& limits);

/// Applies a mutation to `state` under `dot`. `keyspace` may be null. A TTL change needs an unused
/// timestamp up to `dot` for each live sibling, and returns false if there are too few.
[[nodiscard]] bool apply_mutation(const Dot& dot, const Keyspace* keyspace, Mutation& mutation,
                                  uint64_t now_ms, State* state);

}  // namespace kindred
