#pragma once

#include "replication/causal/state.h"
#include "replication/core/copies.h"
#include "replication/ports/messages.h"
#include "replication/types/collection.h"

namespace kindred {

/// What a copy holds of a key.
struct HeldKey {
  State state;                  // of a large collection its head alone: context and floor
  Collection* large = nullptr;  // good until the key is stored, or the step ends

  Digest digest() const { return large != nullptr ? large->digest() : kindred::digest(state); }
  Dot highest_dot() const { return large != nullptr ? large->highest_dot() : state.highest_dot(); }
  LiveMark mark() const;
  /// By the number of its elements, or by its bytes.
  bool is_large() const { return large != nullptr || value_bytes(state) >= kLargeValueBytes; }
  /// Makes all of it a state.
  void take_full_state() {
    if (large != nullptr) {
      state = large->full_state();
      large = nullptr;
    }
  }
};

[[nodiscard]] LiveMark live_mark(const Collection& collection);
/// Of the key, also where the entry has its outline. `state`: what the entry's record says.
[[nodiscard]] LiveMark live_mark(const RangeEntry& entry, const State& state);
/// Makes of the entry's state what a scan sends, and merges with other copies'. That shows whether
/// the key lives, and its type.
void strip_for_scan(const RangeEntry& entry, State* state);
[[nodiscard]] State merge_scanned(const State& a, const State& b);

}  // namespace kindred
