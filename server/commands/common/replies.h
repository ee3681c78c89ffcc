#pragma once

#include <optional>
#include <string_view>

#include <functional>
#include <memory>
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

/// Writes an error reply and returns nullopt, for use in the return statement of a parser.
inline std::nullopt_t reject_arguments(session::Arguments& call, std::string_view error) {
  call.error(error);
  return std::nullopt;
}

/// Replies with what `write` produces from about `bytes` of data. As for Call::compute(), `write`
/// may run on a background thread and must own its data.
void format_reply(Call& call, size_t bytes, std::function<void(resp::ReplyWriter&)> write);

// Each of these renderers replies with the error if the operation failed.

/// Forwards the reply of a KeyHandler.
void render_reply(Call& call, Outcome& outcome);
void render_ok(Call& call, Outcome& outcome);
/// Replies with the outcome's integer, such as a count or a length.
void render_integer(Call& call, Outcome& outcome);
/// Replies 1 if the write was applied, and 0 if its condition was not met.
void render_applied(Call& call, Outcome& outcome);

}  // namespace kindred::commands
