#pragma once

#include <lua.hpp>

namespace kindred {

// Redis's libraries. Each pushes its table.

/// MessagePack: pack(), unpack(), unpack_one(), unpack_limit().
void open_cmsgpack(lua_State* lua);
/// C structures as bytes: pack(), unpack(), size().
void open_struct(lua_State* lua);
/// JSON by the library cjson, with settings of its own.
void open_json(lua_State* lua);
/// redis.call() and its neighbours.
void open_redis(lua_State* lua);
/// In place of it while a library of functions loads: redis.register_function().
void open_registration(lua_State* lua);
/// Adds what both have to the table on top: redis.log() and constants.
void open_log(lua_State* lua);

/// Replaces the field of the table on top by `wrapper`, which finds it as its upvalue.
void wrap(lua_State* lua, const char* name, lua_CFunction wrapper);

/// math.random and math.randomseed by the script's own numbers, in place of those in the table on
/// top.
void replace_random(lua_State* lua);
/// The same for the functions of `string` that take a pattern; see Matcher.
void replace_patterns(lua_State* lua);

}  // namespace kindred
