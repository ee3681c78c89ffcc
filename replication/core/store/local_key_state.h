#pragma once

#include "replication/causal/state.h"
#include "replication/core/replicas/local_replicas.h"
#include "replication/ports/messages.h"
#include "replication/types/collections/collection.h"

namespace kindred::core {

/// The local replica's state of a key.
struct LocalKeyState {
  State state;  // The key's state, or only its version metadata if `large` is set.
  /// The large in-memory collection, or null. The pointer is valid until the key is stored or the
  /// current call into the shard returns.
  types::Collection* large = nullptr;

  Digest digest() const { return large != nullptr ? large->digest() : kindred::digest(state); }
  Dot highest_dot() const { return large != nullptr ? large->highest_dot() : state.highest_dot(); }
  KeyStats stats() const;
  /// Copies a large collection into `state`, so that `state` is complete.
  void take_full_state() {
    if (large != nullptr) {
      state = large->full_state();
      large = nullptr;
    }
  }
};

[[nodiscard]] KeyStats key_stats(const types::Collection& collection);
/// Returns the KeyStats of the full key, even if the entry holds only a summary of a collection.
/// `state` is the entry's decoded record.
[[nodiscard]] KeyStats key_stats(const RangeEntry& entry, const State& state);
/// Removes the values from a state, because SCAN only needs to know the key's type and whether it
/// exists.
void strip_for_scan(const RangeEntry& entry, State* state);
[[nodiscard]] State merge_scanned(const State& a, const State& b);

}  // namespace kindred::core
