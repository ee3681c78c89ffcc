#pragma once

#include <lua.hpp>
#include <span>
#include <string_view>

namespace kindred::scripting {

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
