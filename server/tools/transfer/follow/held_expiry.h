#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/tools/transfer/retrying_client.h"

// During a live import, only the source may expire data: a command that renews a key can reach the
// target after the key's old expiry time. Expiry times are therefore *held*, which moves them far
// into the future by a constant, and are *released* when the import ends.

namespace kindred::transfer {

/// What is added to a held time: about 1,584 years.
inline constexpr int64_t kHoldMs = 50'000'000'000'000;
/// Times from this one on, in the year 2286, need no holding.
inline constexpr int64_t kHoldableEndMs = 10'000'000'000'000;

/// Returns the true time for a held one, and any other number unchanged.
constexpr int64_t released_time(int64_t time_ms) {
  return time_ms >= kHoldMs && time_ms < kHoldMs + kHoldableEndMs ? time_ms - kHoldMs : time_ms;
}

struct HoldResult {
  bool has_field_ttls = false;
  bool is_ambiguous = false;  // Whether a true time looks like a held one.
};

/// Holds all expiry times in a replicated command, whose name must be in upper case. Since Redis
/// 7.0, such commands have only absolute times. Invalid arguments are left for the target to
/// reject.
HoldResult hold_expiry_times(Command* command);

/// Releases the expiry times of keys, and optionally of their hash fields. It is idempotent, and
/// keeps any time that another client sets meanwhile.
void release_expiry_times(RetryingClient& target, uint64_t database,
                          const std::vector<std::string>& keys, bool with_fields);

}  // namespace kindred::transfer
