#pragma once

#include <lua.hpp>
#include <span>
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

// Helpers for the Lua stack.

/// The error handler for lua_pcall(). It converts the error to a table with its source and line.
int describe_error(lua_State* lua);

/// Pushes the strings as a Lua array.
void push_strings(lua_State* lua, std::span<const std::string_view> strings);

/// Pushes a field of the table at the absolute `index` and returns it as text, or an empty string
/// if it is missing. It bypasses metatables, because no script code may run here.
std::string_view text_field(lua_State* lua, int index, const char* name);

/// Compiles source text and pushes it as a function. On failure, pushes the message and returns
/// false. It refuses bytecode, which Lua does not verify.
[[nodiscard]] bool compile_text(lua_State* lua, std::string_view code, const char* name);
inline constexpr const char* kBytecodeRefused = "unexpected symbol near '<\\27>'";

}  // namespace kindred::scripting
