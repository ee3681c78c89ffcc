#pragma once

#include <cstddef>
#include <string_view>

#include "replication/causal/state.h"

namespace kindred::record {

/// The canonical encoding of a key's state, without a checksum (see docs/design/formats.md). Each
/// state has exactly one valid encoding. All functions are thread-safe.

/// Returns an upper bound on the bytes that store_state() writes.
[[nodiscard]] size_t state_bytes_max(const State& state);

/// Writes the state to `to` and returns the end pointer. Aborts if the causal context (the set of
/// known writes) is empty or omits one of the state's versions, because such a record could not be
/// decoded.
char* store_state(char* to, const State& state);

/// Decodes a state whose values point into `bytes`. Returns false, leaving `state` unspecified,
/// unless the encoding is canonical. Memory use is proportional to the input size.
[[nodiscard]] bool load_state(std::string_view bytes, State* state);

/// Returns the encoded state without the tombstone cleanup round number that precedes it in a hint.
/// A state without that prefix is returned unchanged.
[[nodiscard]] std::string_view state_without_round(std::string_view bytes);

}  // namespace kindred::record
