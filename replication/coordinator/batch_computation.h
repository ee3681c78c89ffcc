#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "replication/keyspace/keyspace.h"
#include "replication/ports/ports.h"
#include "replication/types/mutation.h"
#include "replication/types/workspace.h"

namespace kindred {

/// What a batch's requests are computed on. Views: they outlive compute_batch().
struct BatchInput {
  struct Key {
    KeyRef ref;
    const Keyspace* keyspace = nullptr;
    const State* state = nullptr;  // of a large collection the part that the requests need
    Beside beside;
    const Collection* large = nullptr;  // see TransactionInput
  };
  boost::container::small_vector<Key, 1> keys;
  boost::container::small_vector<const Operation*, 4> requests;  // one, if it is a transaction
  Dot dot;
  Stamp gap = 0;
  MutationTime time{0};
  MutationLimits limits;
  ShardPorts* resolvers = nullptr;  // only resolve() is called
  /// A request that would copy a large string is left for a batch that is computed aside.
  bool leaves_large = false;
  bool is_aside = false;  // see run_program()
};

struct ComputedBatch {
  std::vector<Mutation> writes;   // of each key
  std::vector<Outcome> outcomes;  // of the first requests; the others wait for the next batch
  uint64_t end_moved_ms = 0;      // see Workspace
  Stamp stamps_taken = 0;         // see VersionActions
  Stamp stamp_to_pass = 0;
};

/// What the requests make of what was seen. Changes nothing, so any thread may run it.
[[nodiscard]] ComputedBatch compute_batch(const BatchInput& input);
/// The same where others wait meanwhile. A transaction that brings more than may be copied is not
/// run, and says so as TransactionResult does.
[[nodiscard]] ComputedBatch compute_on_loop(const BatchInput& input);

/// About what computing and making the records would copy.
[[nodiscard]] uint64_t bytes_to_compute(const BatchInput& input);

/// Whether the stamps up to `gap` below the dot, and no others, are enough for the mutation.
[[nodiscard]] bool fits_stamps(const Mutation& mutation, const Dot& dot, Stamp gap);

}  // namespace kindred
