#pragma once

#include <cstdint>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::types {

class Collection;

/// Returns the number by which WATCH detects changes. For a key that exists, it is a hash of the
/// write ids of its live versions and of its last overwrite (State::floor), and of the timestamp of
/// its last write of any kind. For a missing key, it is only that timestamp.
[[nodiscard]] uint64_t version_fingerprint(const State& state, uint64_t now_ms);
[[nodiscard]] uint64_t version_fingerprint(const Collection& all, uint64_t now_ms);
/// Returns the WATCH fingerprint of a key, given the outcome of a read with the kWantState flag.
[[nodiscard]] uint64_t version_fingerprint(const Outcome& read, uint64_t now_ms);

/// Completes the read of a key without a record, of which another replica may still have a
/// tombstone. `round` is the partition's last reaping round, which is above that tombstone.
void note_reaped(Stamp round, Outcome* read);

/// This bit is set in the fingerprints of keys that exist.
inline constexpr uint64_t kExistsBit = uint64_t{1} << 63;
/// A watched fingerprint that counts as changed.
inline constexpr uint64_t kChangedFingerprint = kExistsBit;

constexpr bool shows_existing_key(uint64_t fingerprint) {
  return (fingerprint & kExistsBit) != 0;
}
/// The timestamp of a missing key falls when its tombstone is reaped, and rises with any write.
constexpr bool is_unchanged(uint64_t watched, uint64_t current) {
  return shows_existing_key(watched) ? current == watched : current <= watched;
}

}  // namespace kindred::types
