#pragma once

#include <cstdint>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::types {

class Collection;

/// Returns a hash that changes whenever the key is written or expires, which WATCH uses to detect
/// changes. It covers the write ids of the key's live versions and of its last overwrite or
/// deletion (State::floor), and the timestamp of its last write of any kind.
[[nodiscard]] uint64_t version_fingerprint(const State& state, uint64_t now_ms);
[[nodiscard]] uint64_t version_fingerprint(const Collection& all, uint64_t now_ms);
/// Returns the WATCH fingerprint of a key, given the outcome of a read with the kWantState flag.
[[nodiscard]] uint64_t version_fingerprint(const Outcome& read, uint64_t now_ms);

}  // namespace kindred::types
