#pragma once

#include <cstddef>
#include <string_view>

#include "replication/base/bytes.h"
#include "replication/causal/state.h"
#include "replication/causal/write.h"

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

/// Returns an upper bound on the bytes that store_client_context() writes.
[[nodiscard]] size_t client_context_bytes_max(const ClientContext& context);

/// Encodes a client's causal context at `to` and returns the end pointer. See
/// docs/design/formats.md for the format.
char* store_client_context(char* to, const ClientContext& context);

/// Reads the output of store_client_context(). Marks the reader as failed and returns false if the
/// input is malformed, or has more than `entries_max` version vector entries and dots (write ids)
/// in total.
[[nodiscard]] bool load_client_context(ByteReader& reader, size_t entries_max,
                                       ClientContext* context);

/// These functions write and read a causal context's version vector entries and individual dots
/// (write ids). The caller encodes how many there are of each.
char* store_causal_context(char* to, const CausalContext& context);
[[nodiscard]] bool load_causal_context(ByteReader& reader, size_t entry_count, size_t dot_count,
                                       CausalContext* context);

inline constexpr size_t kDotBytes = 16;

inline char* store_dot(char* to, const Dot& dot) {
  to = store_le(to, dot.stamp);
  return store_le(to, dot.actor);
}
inline Dot load_dot(ByteReader& reader) {
  Dot dot;
  dot.stamp = reader.u64();
  dot.actor = reader.u64();
  return dot;
}

}  // namespace kindred::record
