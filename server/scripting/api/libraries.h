#pragma once

#include <lua.hpp>

namespace kindred::scripting {

// The Lua libraries that Redis provides to scripts.

/// The settings of one cjson table, with their defaults.
struct JsonSettings {
  static constexpr int kOff = 0;
  static constexpr int kOn = 1;
  static constexpr int kNull = 2;  // Only for `encode_invalid_numbers`.

  int sparse_convert = kOff;
  int sparse_ratio = 2;
  int sparse_safe = 10;
  int encode_max_depth = 1000;
  int decode_max_depth = 1000;
  int encode_number_precision = 14;
  int encode_keep_buffer = kOn;  // This has no effect.
  int encode_invalid_numbers = kOff;
  int decode_invalid_numbers = kOn;
};

/// Pushes the cmsgpack table, with pack(), unpack(), unpack_one() and unpack_limit().
void open_cmsgpack(lua_State* lua);
/// Pushes the struct table, with pack(), unpack() and size().
void open_struct(lua_State* lua);
/// Pushes a new cjson table, and returns its settings, which live as long as its functions.
JsonSettings* open_json(lua_State* lua);
/// Pushes the redis table, with redis.call() and the rest of the scripting API.
void open_redis(lua_State* lua);
/// Pushes the redis table for a function library that is loading, with redis.register_function().
void open_registration(lua_State* lua);

/// Replaces random() and randomseed() in the math table on top of the stack with versions that use
/// a per-script generator.
void replace_random(lua_State* lua);
/// Replaces the pattern functions in the string table on top of the stack with interruptible
/// versions.
void replace_patterns(lua_State* lua);

}  // namespace kindred::scripting
