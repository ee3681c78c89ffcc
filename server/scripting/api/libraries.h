#pragma once

#include <lua.hpp>

namespace kindred::scripting {

// The Lua libraries that Redis provides to scripts.

/// Pushes the cmsgpack table, with pack(), unpack(), unpack_one() and unpack_limit().
void open_cmsgpack(lua_State* lua);
/// Pushes the struct table, with pack(), unpack() and size().
void open_struct(lua_State* lua);
/// Pushes a new cjson table that has its own settings.
void open_json(lua_State* lua);
/// Aborts the script with a Lua error, because an encoder would exceed
/// ScriptEngine::encoded_bytes_max().
void abort_for_encoded_size(lua_State* lua);
/// Pushes the redis table, with redis.call() and the rest of the scripting API.
void open_redis(lua_State* lua);
/// Pushes the redis table for a function library that is loading, with redis.register_function().
void open_registration(lua_State* lua);
/// Adds redis.log() and the log and version constants to the table on top of the stack.
void open_log(lua_State* lua);

/// Replaces function `name` in the table on top of the stack with `wrapper`, which gets the
/// original as its upvalue.
void wrap(lua_State* lua, const char* name, lua_CFunction wrapper);

/// Replaces random() and randomseed() in the math table on top of the stack with versions that use
/// a per-script generator.
void replace_random(lua_State* lua);
/// Replaces the pattern functions in the string table on top of the stack with interruptible
/// versions. See Matcher.
void replace_patterns(lua_State* lua);

}  // namespace kindred::scripting
