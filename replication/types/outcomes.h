#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include <string>
#include "replication/ports/operation.h"

namespace kindred::types {

// Helpers with which the data types build their results.

[[nodiscard]] inline Outcome count_outcome(size_t count) {
  Outcome outcome;
  outcome.integer = static_cast<int64_t>(count);
  return outcome;
}

/// Returns the integer reply of a write. `applied` says whether the write changed the key.
[[nodiscard]] inline Outcome write_outcome(size_t count, bool applied = true) {
  Outcome outcome = count_outcome(count);
  outcome.applied = applied;
  return outcome;
}

/// Returns an error that reports how many concurrent versions are allowed and how many were found.
[[nodiscard]] inline Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found) {
  Outcome outcome = failure(code);
  outcome.needed = static_cast<uint8_t>(std::min<size_t>(allowed, UINT8_MAX));
  outcome.seen = static_cast<uint8_t>(std::min<size_t>(found, UINT8_MAX));
  return outcome;
}

}  // namespace kindred::types
