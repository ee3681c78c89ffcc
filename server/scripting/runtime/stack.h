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

/// Pushes a field of the table on top of the stack and returns it as text, or an empty string if it
/// is missing. It bypasses metatables, because no script code may run here.
std::string_view text_field(lua_State* lua, const char* name);

}  // namespace kindred::scripting
