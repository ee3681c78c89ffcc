#pragma once

#include <lua.hpp>
#include <string_view>

#include "protocol/resp/writer.h"

namespace kindred::scripting {

// Converts between RESP replies and Lua values as Redis does. Source:
// https://redis.io/docs/interact/programmability/lua-api/#data-type-conversion.

/// Pushes a command's reply as a Lua value. It may raise a Lua error, so callers must not hold
/// objects with destructors.
void push_reply(lua_State* lua, std::string_view reply);

/// Pushes {err = text}. If `text` starts with '-', it has its own error prefix. Otherwise "ERR " is
/// prepended.
void push_error(lua_State* lua, std::string_view text);

/// Pops a Lua value and writes it as a reply. `version` is the script's redis.setresp() setting. It
/// never raises a Lua error. Returns false, with an incomplete reply, if the reply is too large.
[[nodiscard]] bool write_value(lua_State* lua, resp::RespVersion version, resp::ReplyWriter& reply);

}  // namespace kindred::scripting
