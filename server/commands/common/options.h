#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "protocol/command/comparison.h"
#include "protocol/resp/ascii.h"
#include "server/session/call.h"

namespace kindred::commands {

using session::Arguments;

/// Returns whether an argument is the keyword `word`, ignoring case.
[[nodiscard]] inline bool is_word(std::string_view argument, std::string_view word) {
  return resp::equals_ignoring_case(argument, word);
}

/// Describes the format of an expiry argument.
struct TimeArgument {
  bool in_seconds = false;   // If false, the unit is milliseconds.
  bool is_absolute = false;  // Whether the value is a Unix time rather than a TTL.
};

/// Converts `value` to Unix milliseconds. Returns nullopt on overflow.
[[nodiscard]] std::optional<int64_t> absolute_ms(int64_t value, TimeArgument kind, uint64_t now_ms);

/// Parses an argument as an integer. On failure, writes an error reply and returns nullopt.
[[nodiscard]] std::optional<int64_t> integer_argument(Arguments& call, size_t index);

/// Checks the arguments of a command that looks up or matches each of them in a built-in table,
/// such as COMMAND DOCS. If they are too long, writes an error reply and returns true.
[[nodiscard]] bool has_too_many_names(Call& call);
/// Parses a SCAN cursor as Redis does, with strtoul() but without leading whitespace. On failure,
/// writes an error reply and returns nullopt.
[[nodiscard]] std::optional<uint64_t> cursor_argument(Arguments& call, size_t index);

/// Parses the positive expiry argument of SET, SETEX, GETEX or DPUT into Unix milliseconds. On
/// failure, writes an error reply and returns nullopt.
[[nodiscard]] std::optional<uint64_t> expiry_argument(Call& call, size_t index, TimeArgument kind);

/// Parses a database number. On failure, writes an error reply and returns nullopt. `not_a_number`
/// overrides the error text for a non-integer.
[[nodiscard]] std::optional<uint8_t> database_argument(Call& call, size_t index,
                                                       std::string_view not_a_number = {});

/// Parses EX, PX, EXAT or PXAT. Returns nullopt for any other text.
[[nodiscard]] std::optional<TimeArgument> expiry_word(std::string_view text);

/// The options of SET, MSETEX and GETEX.
struct StringOptions {
  types::string_change::SetConditions terms;
  bool persist = false;
  std::optional<Comparison> comparison;
  size_t compared_at = 0;  // The argument index of the comparison's value or digest.
  uint64_t expire_at_ms = 0;
};
enum class StringCommand : uint8_t { kSet, kMsetex, kGetex };
[[nodiscard]] std::optional<StringOptions> string_options(Call& call, size_t first,
                                                          StringCommand command);

/// The options of DGET, DPUT and DDEL.
struct VersionOptions {
  QuorumSpec quorum;
  uint64_t expire_at_ms = 0;
  std::optional<std::string_view> field;  // A hash field, or a set or sorted set member.
  bool keeps_ttl = false;
  bool with_meta = false;
  bool local = false;
};
[[nodiscard]] std::optional<VersionOptions> version_options(Call& call, size_t first);

}  // namespace kindred::commands
