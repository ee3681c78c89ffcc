#include "server/scripting/runtime/sandbox.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <ctime>
#include <initializer_list>
#include <lua.hpp>
#include <utility>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"
#include "server/scripting/runtime/values.h"

extern "C" {
#include <lua-bitop.h>
}

namespace kindred::scripting {

namespace {

constexpr const char* kReadonly = "Attempt to modify a readonly table";

int refuse_change(lua_State* lua) {
  return luaL_error(lua, "%s", kReadonly);
}

int refuse_unknown_global(lua_State* lua) {
  if (lua_isstring(lua, -1) == 0) {
    return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or number");
  }
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    lua_tostring(lua, -1));
}

/// Calls the wrapped C function, which is the first upvalue.
int call_original(lua_State* lua) {
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/// Wraps functions that modify a table without consulting its metatable, so that they reject
/// read-only tables.
int change_table(lua_State* lua) {
  if (ScriptRunner::of(lua).sandbox().is_locked(lua, 1)) {
    lua_pushstring(lua, kReadonly);
    return lua_error(lua);
  }
  return call_original(lua);
}

/// Wraps functions that read a table without consulting its metatable, so that they see through
/// proxies.
int read_through_proxy(lua_State* lua) {
  ScriptRunner::of(lua).sandbox().unwrap_proxy(lua, 1);
  return call_original(lua);
}

int pairs_through_proxy(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

/// Wraps functions that convert any number of arguments to numbers. That work is in the C library,
/// where a script cannot be suspended.
int convert_arguments(lua_State* lua) {
  ScriptRunner::of(lua).limit_arguments(lua);
  return call_original(lua);
}

/// Gives table.sort() a comparison function if it has none. Long strings are compared in the C
/// library, but a script can be suspended at each call.
int sort_table(lua_State* lua) {
  if (lua_istable(lua, 1) && lua_isnoneornil(lua, 2)) {
    lua_settop(lua, 1);
    lua_pushcfunction(lua, [](lua_State* state) {
      lua_pushboolean(state, lua_lessthan(state, 1, 2));
      return 1;
    });
  }
  return change_table(lua);
}

/// Short-circuits string.rep() for an empty string, which Lua would repeat up to two billion times.
int repeat_text(lua_State* lua) {
  if (lua_type(lua, 1) == LUA_TSTRING && lua_objlen(lua, 1) == 0 && lua_isnumber(lua, 2) != 0) {
    lua_settop(lua, 1);
    return 1;
  }
  return call_original(lua);
}

int collect_garbage(lua_State* lua) {
  const char* what = luaL_optstring(lua, 1, "collect");
  if (std::strcmp(what, "count") == 0) {
    lua_pushnumber(lua, lua_gc(lua, LUA_GCCOUNT, 0) + lua_gc(lua, LUA_GCCOUNTB, 0) / 1024.0);
    return 1;
  }
  if (std::strcmp(what, "collect") == 0) {
    lua_gc(lua, LUA_GCCOLLECT, 0);
  }
  lua_pushnumber(lua, 0);
  return 1;
}

int load_string(lua_State* lua) {
  size_t size = 0;
  const char* code = luaL_checklstring(lua, 1, &size);
  if (compile_text(lua, {code, size}, luaL_optstring(lua, 2, code))) {
    return 1;
  }
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

/// Replaces unpack(), because Lua's version accepts ranges that overflow the stack. As in Lua, an
/// index has 32 bits, so the count cannot overflow.
int unpack_table(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last = luaL_optint(lua, 3, static_cast<lua_Integer>(lua_objlen(lua, 1)));
  const int64_t count = std::max<int64_t>(last - first + 1, 0);
  if (count > INT32_MAX || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (int64_t i = first; i <= last; ++i) {
    lua_rawgeti(lua, 1, static_cast<int>(i));
  }
  return static_cast<int>(count);
}

/// Clamps the digit count of bit.tohex(). The library reduces it modulo 2^32, and writes out of
/// bounds if the result is INT_MIN.
int bits_to_hex(lua_State* lua) {
  if (lua_isnumber(lua, 2) != 0) {
    constexpr lua_Number kRange = 4294967296.0;
    const lua_Number digits = std::remainder(std::nearbyint(lua_tonumber(lua, 2)), kRange);
    lua_pushnumber(lua, std::isfinite(digits) ? std::clamp(digits, -8.0, 8.0) : 8);
    lua_replace(lua, 2);
  }
  return call_original(lua);
}

const char* read_piece(lua_State* lua, void* is_first, size_t* size) {
  luaL_checkstack(lua, 2, "too many nested functions");
  lua_pushvalue(lua, 1);
  lua_call(lua, 0, 1);
  if (lua_isnil(lua, -1)) {
    *size = 0;
    return nullptr;
  }
  if (lua_isstring(lua, -1) == 0) {
    luaL_error(lua, "reader function must return a string");
  }
  lua_replace(lua, 3);  // Keeps the string from being garbage collected.
  const char* piece = lua_tolstring(lua, 3, size);
  if (*size > 0 && std::exchange(*static_cast<bool*>(is_first), false) &&
      piece[0] == LUA_SIGNATURE[0]) {
    luaL_error(lua, "%s", kBytecodeRefused);
  }
  return piece;
}

int load_pieces(lua_State* lua) {
  const char* name = luaL_optstring(lua, 2, "=(load)");
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  lua_settop(lua, 3);
  lua_pushstring(lua, name);  // Protects the chunk name from garbage collection.
  bool is_first = true;
  if (lua_load(lua, read_piece, &is_first, name) == 0) {
    return 1;
  }
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

/// Replaces pcall(). As in Redis, an error table is reduced to the string in its `err` field.
int protected_call(lua_State* lua) {
  luaL_checkany(lua, 1);
  const int arguments = lua_gettop(lua) - 1;
  if (lua_pcall(lua, arguments, LUA_MULTRET, 0) == 0) {
    lua_pushboolean(lua, 1);
    lua_insert(lua, 1);
    return lua_gettop(lua);
  }
  if (lua_istable(lua, -1)) {
    lua_getfield(lua, -1, "err");
    if (lua_isstring(lua, -1) != 0) {
      lua_replace(lua, 1);
    }
  }
  lua_settop(lua, 1);
  lua_pushboolean(lua, 0);
  lua_insert(lua, 1);
  return 2;
}

/// Wraps coroutine.create() and coroutine.wrap(), whose result has the coroutine as its upvalue.
int create_coroutine(lua_State* lua) {
  call_original(lua);
  const int result = lua_gettop(lua);
  if (!lua_isthread(lua, result)) {
    lua_getupvalue(lua, result, 1);
  }
  ScriptRunner::watch_coroutine(lua_tothread(lua, -1));
  lua_settop(lua, result);
  return 1;
}

/// Makes reading an undefined field of the table on top of the stack an error.
void refuse_unknown(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, refuse_unknown_global);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, -2);
}

/// Implements os.clock(), the only function of Lua's os library that scripts may use. It counts
/// the processor time of this worker alone, so that it does not run faster than real time.
int processor_seconds(lua_State* lua) {
  timespec used{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  lua_pushnumber(lua, static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9);
  return 1;
}

void open_standard(lua_State* lua, const char* name, lua_CFunction library) {
  lua_pushcfunction(lua, library);
  lua_pushstring(lua, name);
  lua_call(lua, 1, 0);
}

/// Replaces the named functions of a global table with `wrapper`, which gets the original as its
/// upvalue.
void wrap(lua_State* lua, const char* table, std::initializer_list<const char*> names,
          lua_CFunction wrapper) {
  lua_getglobal(lua, table);
  for (const char* name : names) {
    lua_getfield(lua, -1, name);
    lua_pushcclosure(lua, wrapper, 1);
    lua_setfield(lua, -2, name);
  }
  lua_pop(lua, 1);
}

void replace_unsafe_functions(lua_State* lua) {
  wrap(lua, "_G", {"next", "rawget"}, read_through_proxy);
  wrap(lua, "_G", {"rawset", "setmetatable"}, change_table);
  wrap(lua, "bit", {"band", "bor", "bxor"}, convert_arguments);
  wrap(lua, "bit", {"tohex"}, bits_to_hex);
  wrap(lua, "coroutine", {"create", "wrap"}, create_coroutine);
  wrap(lua, "math", {"max", "min"}, convert_arguments);
  wrap(lua, "string", {"char", "format"}, convert_arguments);
  wrap(lua, "string", {"rep"}, repeat_text);
  wrap(lua, "table", {"foreach", "foreachi"}, read_through_proxy);
  wrap(lua, "table", {"insert", "remove", "setn"}, change_table);
  wrap(lua, "table", {"sort"}, sort_table);
  lua_getglobal(lua, "next");
  lua_pushcclosure(lua, pairs_through_proxy, 1);
  lua_setglobal(lua, "pairs");
  lua_register(lua, "collectgarbage", collect_garbage);
  lua_register(lua, "load", load_pieces);
  lua_register(lua, "loadstring", load_string);
  lua_register(lua, "pcall", protected_call);
  lua_register(lua, "unpack", unpack_table);
  lua_getglobal(lua, "string");
  replace_patterns(lua);
  lua_getglobal(lua, "math");
  replace_random(lua);
  lua_pop(lua, 2);
}

}  // namespace

void Sandbox::open(lua_State* lua) {
  locked_.clear();
  guard_ = 0;
  open_libraries(lua);
  replace_unsafe_functions(lua);
  lua_newtable(lua);
  lock(lua);
  guard_ = luaL_ref(lua, LUA_REGISTRYINDEX);
  for (const char* name : {"bit", "cjson", "cmsgpack", "coroutine", "math", "os", "redis", "string",
                           "struct", "table"}) {
    lua_getglobal(lua, name);
    lock(lua);
    lua_setglobal(lua, name);
  }
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, guard_);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);

  lua_createtable(lua, 0, 1);
  open_registration(lua);
  refuse_unknown(lua);
  lock(lua);
  lua_setfield(lua, -2, "redis");
  refuse_unknown(lua);
  registration_ = luaL_ref(lua, LUA_REGISTRYINDEX);

  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  refuse_unknown(lua);
  lock(lua);
  globals_ = locked_.at(lua_topointer(lua, -1));
  lua_pushvalue(lua, -1);
  lua_setglobal(lua, "_G");
  lua_replace(lua, LUA_GLOBALSINDEX);
}

void Sandbox::open_libraries(lua_State* lua) {
  open_standard(lua, "", luaopen_base);
  open_standard(lua, LUA_TABLIBNAME, luaopen_table);
  open_standard(lua, LUA_STRLIBNAME, luaopen_string);
  open_standard(lua, LUA_MATHLIBNAME, luaopen_math);
  lua_pushcfunction(lua, luaopen_bit);
  lua_call(lua, 0, 1);
  lua_setglobal(lua, "bit");
  json_ = open_json(lua);
  lua_setglobal(lua, "cjson");
  open_cmsgpack(lua);
  lua_setglobal(lua, "cmsgpack");
  open_struct(lua);
  lua_setglobal(lua, "struct");
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, processor_seconds);
  lua_setfield(lua, -2, "clock");
  lua_setglobal(lua, "os");
  open_redis(lua);
  lua_setglobal(lua, "redis");
  for (const char* name : {"dofile", "getfenv", "loadfile", "module", "newproxy", "print",
                           "require", "setfenv", "package"}) {
    lua_pushnil(lua);
    lua_setglobal(lua, name);
  }
}

void Sandbox::reset_settings() {
  *json_ = {};
}

void Sandbox::set_arguments(lua_State* lua) const {
  lua_rawgeti(lua, LUA_REGISTRYINDEX, globals_);
  lua_insert(lua, -3);
  lua_setfield(lua, -3, "ARGV");
  lua_setfield(lua, -2, "KEYS");
  lua_pop(lua, 1);
}

void Sandbox::clear_arguments(lua_State* lua) const {
  lua_settop(lua, lua_gettop(lua) + 2);
  set_arguments(lua);
}

bool Sandbox::run_library(lua_State* lua) const {
  // The library gets its own empty environment. The metatable forwards reads, first to the globals
  // for loading and later to the ordinary ones.
  const int metatable = lua_gettop(lua);
  lua_createtable(lua, 0, 2);
  lua_insert(lua, metatable);
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, metatable, "__newindex");
  lua_rawgeti(lua, LUA_REGISTRYINDEX, registration_);
  lua_setfield(lua, metatable, "__index");
  lua_newtable(lua);
  lua_pushvalue(lua, metatable);
  lua_setmetatable(lua, -2);
  lua_setfenv(lua, -2);
  const int status = lua_pcall(lua, 0, 0, 1);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, globals_);
  lua_setfield(lua, metatable, "__index");
  return status == 0;
}

/// Replaces the table on top of the stack with a read-only proxy for it.
void Sandbox::lock(lua_State* lua) {
  lua_newtable(lua);
  lua_createtable(lua, 0, 3);
  lua_pushvalue(lua, -3);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, -2, "__newindex");
  if (guard_ != 0) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, guard_);
  } else {
    lua_pushvalue(lua, -2);
  }
  lua_setfield(lua, -2, "__metatable");
  lua_setmetatable(lua, -2);
  lua_insert(lua, -2);
  const int target = luaL_ref(lua, LUA_REGISTRYINDEX);
  locked_.emplace(lua_topointer(lua, -1), target);
}

bool Sandbox::is_locked(lua_State* lua, int index) const {
  return locked_.contains(lua_topointer(lua, index));
}

void Sandbox::unwrap_proxy(lua_State* lua, int index) const {
  const auto found = locked_.find(lua_topointer(lua, index));
  if (found != locked_.end()) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, found->second);
    lua_replace(lua, index);
  }
}

}  // namespace kindred::scripting
