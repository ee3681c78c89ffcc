#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "replication/types/mutation.h"
#include "server/session/call.h"

namespace kindred::commands {

/// Writes an array of bulk strings.
template <typename Strings>
void write_bulks(resp::ReplyWriter& reply, const Strings& strings) {
  reply.array(strings.size());
  for (const std::string_view text : strings) {
    reply.bulk(text);
  }
}

/// Writes a bulk string, or null if there is none.
inline void write_bulk_or_null(resp::ReplyWriter& reply, std::optional<std::string_view> text) {
  text ? reply.bulk(*text) : reply.null();
}

/// Replies with what `write` produces from about `bytes` of data. As for Call::compute(), `write`
/// may run on a background thread and must own its data.
void format_reply(Call& call, size_t bytes, std::function<void(resp::ReplyWriter&)> write);

// Each of these renderers replies with the error if the operation failed.

/// Forwards the reply of a KeyHandler, or its KeyCall::set_result().
void render_reply(Call& call, Outcome& outcome);
void render_ok(Call& call, Outcome& outcome);
/// Replies 1 if the write was applied, and 0 if its condition was not met.
void render_applied(Call& call, Outcome& outcome);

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

}  // namespace kindred::commands
