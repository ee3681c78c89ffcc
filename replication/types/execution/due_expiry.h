#pragma once

#include <cstdint>

#include "replication/types/execution/staged_key.h"

namespace kindred::types {

/// What has expired by a clock, but would be alive by an earlier one, because no write has recorded
/// the expiry yet (docs/design/leader.md).
enum class DueExpiry : uint8_t { kNone, kKey, kFields };

/// `all` is the key's paged collection, or null if `state` holds the whole key. WATCH passes
/// `with_retired`, because the later removal of a retired field would look like a change.
[[nodiscard]] DueExpiry due_expiry(const State& state, const Collection* all, uint64_t now_ms,
                                   bool with_retired);

/// Returns the earliest unrecorded expiry time of the key or one of its fields, or UINT64_MAX.
[[nodiscard]] uint64_t next_expiry_ms(const StagedKey& key);

/// Replaces an expired key with an empty string that has expired on every clock, and returns the
/// dot of that write. Unlike a deletion, this still counts as an expiry for events, statistics and
/// reaping, and does not supersede the versions that it has not seen.
Dot end_expired_key(const StagingContext& context, StagedKey* key);

}  // namespace kindred::types
