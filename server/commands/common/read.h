#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "replication/types/mutation.h"
#include "replication/types/string/bitfield.h"
#include "server/session/call.h"

namespace kindred::commands {

/// Returns the time against which the TTLs in a read's outcome are checked. `now_ms` applies only
/// if the outcome has no time of its own.
[[nodiscard]] inline uint64_t time_of(const Outcome& outcome, uint64_t now_ms) {
  return outcome.read_ms != 0 ? outcome.read_ms : now_ms;
}

/// Returns the version of the key that GET would show, chosen among the concurrent versions in a
/// read's outcome, or null if the key does not exist. The pointer is valid as long as `outcome`.
[[nodiscard]] inline const Sibling* found_sibling(const Outcome& outcome, uint64_t now_ms) {
  return types::winner(outcome.state, time_of(outcome, now_ms));
}

/// Returns the tag of the data type that TYPE reports under this name, ignoring case.
[[nodiscard]] std::optional<uint8_t> type_named(std::string_view name);

enum class StringRead : uint8_t {
  kFailed,   // An error reply has been written.
  kMissing,  // The key does not exist, and `value` is empty.
  kFound,
};

/// Extracts the key's string value from a read's outcome. `value` is valid as long as `outcome`.
StringRead read_string(Call& call, const Outcome& outcome, std::string_view* value);

/// Extracts the string from a successful read into an owned value. Returns false if the key is
/// missing or has another type.
bool find_string(Call& call, Outcome& outcome, Value* value);

/// Writes the reply to BITFIELD.
void render_bitfield_results(Call& call, Outcome& outcome);

/// Returns how many reads a command should have in flight, given the largest result so far in
/// bytes. That bounds the memory of the results that the command has not counted yet.
[[nodiscard]] size_t read_window(size_t largest_bytes);

}  // namespace kindred::commands
