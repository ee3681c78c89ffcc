#pragma once

#include <cstdint>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred {

class Collection;

/// The version fingerprint that WATCH compares: a hash of the key's floor and the dots of its live
/// siblings. It changes when the key is written or expires.
[[nodiscard]] uint64_t version_fingerprint(const State& state, uint64_t now_ms);
[[nodiscard]] uint64_t version_fingerprint(const Collection& all, uint64_t now_ms);
/// The fingerprint of the key that a read with kWantState returned.
[[nodiscard]] uint64_t version_fingerprint(const Outcome& read, uint64_t now_ms);

}  // namespace kindred
