#pragma once

#include <cstdint>
#include <optional>

#include "replication/types/execution/staged_key.h"

namespace kindred::types {

// Executes writes on strings that are stored in chunks, and decides when to split a string. See
// docs/design/types.md. A write may throw pages::PageFault, and then changes nothing.

/// Returns the version that Modification::kSplitString would split, or null if there is none.
[[nodiscard]] const Sibling* splittable_string(const State& state, const PagingLimits& limits,
                                               uint64_t now_ms);

/// Executes a kSet or kModify operation if the key is a chunked string or the operation makes it
/// one. Otherwise it does nothing and returns nullopt. See StagedKey::apply() for `edit`.
[[nodiscard]] std::optional<Outcome> write_large_string(const Operation& operation,
                                                        const StagingContext& context,
                                                        const ValueEdit* edit, StagedKey* key);

/// An overwrite discards concurrent edits of a chunked string, even later ones. Keys therefore have
/// no chunks if their writes merge (see StagingContext), or if their keyspace promises to keep or
/// combine concurrent values. `keyspace` may be null.
[[nodiscard]] bool allows_chunks(const Keyspace* keyspace, bool merges);

}  // namespace kindred::types
