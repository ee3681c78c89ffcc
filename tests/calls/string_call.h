#pragma once

#include <cstdint>
#include <optional>

#include "replication/ports/operation.h"
#include "replication/types/command.h"

// Commands on strings and TTLs for tests that run without the server. They call the same typed
// functions as the Redis commands.

namespace kindred {

/// A number is returned in Outcome::integer, and a string in Outcome::value.
enum class StringCall : uint8_t {
  kGetDelete,
  kAppend,
  kSetRange,
  kIncrement,
  kIncrementByFloat,
  kExpire,  // It takes its time from the operation's `expire_at_ms`.
  kPersist,
};

namespace calls {

/// What a write does: a Modification, or one of the string calls.
struct Change {
  // NOLINTBEGIN(google-explicit-constructor)
  Change(Modification what = Modification::kNone) : modification(what) {}
  Change(StringCall what) : modification(Modification::kValueCommand), call(what) {}
  // NOLINTEND(google-explicit-constructor)
  friend bool operator==(const Change&, const Change&) = default;

  Modification modification;
  std::optional<StringCall> call;
};

/// Stores a change in an operation. A string call takes the operation's value as its argument, so
/// that must be set first. `integer` is the increment or the offset.
void set_change(Operation* operation, Change change, int64_t integer = 1);
[[nodiscard]] Change change_of(const Operation& operation);

/// Runs the command and returns true if it is a string call.
bool interpret_string_call(const types::Command& command, types::Key& key, Outcome* outcome);

}  // namespace calls
}  // namespace kindred
