#include "server/scripting/runtime/sandbox.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <ctime>
#include <lua.hpp>
#include <string_view>
#include <utility>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/engine.h"
#include "server/scripting/runtime/runner.h"

extern "C" {
#include <lua-bitop.h>
}

namespace kindred::scripting {

namespace {

constexpr const char* kReadonly = "Attempt to modify a readonly table";

int refuse_change(lua_State* lua) {
  return luaL_error(lua, kReadonly);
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
  if (ScriptEngine::of(lua).sandbox().is_locked(lua, 1)) {
    lua_pushstring(lua, kReadonly);
    return lua_error(lua);
  }
  return call_original(lua);
}

/// Wraps functions that read a table without consulting its metatable, so that they see through
/// proxies.
int read_through_proxy(lua_State* lua) {
  ScriptEngine::of(lua).sandbox().unwrap_proxy(lua, 1);
  return call_original(lua);
}

int pairs_through_proxy(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

/// Rejects patterns with too many quantifiers. The matcher recurses for each one and would overflow
/// the stack.
int match_pattern(lua_State* lua) {
  constexpr std::string_view kRepeats = "*+-?";
  constexpr int64_t kRepeatsMax = 5000;
  size_t size = 0;
  const char* pattern = lua_tolstring(lua, 2, &size);
  if (pattern != nullptr && size > kRepeatsMax &&
      std::count_if(pattern, pattern + size, [&](char c) {
        return kRepeats.find(c) != std::string_view::npos;
      }) > kRepeatsMax) {
    return luaL_error(lua, "pattern too complex");
  }
  return call_original(lua);
}

int find_text(lua_State* lua) {
  const bool is_plain = lua_toboolean(lua, 4) != 0;
  return is_plain ? call_original(lua) : match_pattern(lua);
}

/// Short-circuits string.rep() for an empty string. Lua could otherwise loop two billion times
/// without reaching the memory limit.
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

// Lua does not verify bytecode, so only source text is accepted.
constexpr const char* kOnlyText = "unexpected symbol near '<\\27>'";

int load_string(lua_State* lua) {
  size_t size = 0;
  const char* code = luaL_checklstring(lua, 1, &size);
  // Keep the chunk name on the stack, because Lua's parser does not protect it from garbage
  // collection.
  lua_pushstring(lua, luaL_optstring(lua, 2, code));
  if (size > 0 && code[0] == LUA_SIGNATURE[0]) {
    lua_pushstring(lua, kOnlyText);
  } else if (luaL_loadbuffer(lua, code, size, lua_tostring(lua, -1)) == 0) {
    return 1;
  }
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

/// Replaces unpack(), because Lua's version accepts ranges that overflow the stack.
int unpack_table(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const lua_Integer first = luaL_optinteger(lua, 2, 1);
  const lua_Integer last = luaL_optinteger(lua, 3, static_cast<lua_Integer>(lua_objlen(lua, 1)));
  if (last < first) {
    return 0;
  }
  const lua_Integer count = last - first + 1;
  if (count <= 0 || count > INT32_MAX || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (lua_Integer i = first; i <= last; ++i) {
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
    luaL_error(lua, kOnlyText);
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

/// Skips the xpcall() handler of an aborted script. Lua disables hooks while it handles an error
/// raised by a hook, so the handler could run forever.
int handle_error(lua_State* lua) {
  if (ScriptEngine::of(lua).running().is_aborted()) {
    return 1;
  }
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, lua_gettop(lua) - 1, 1);
  return 1;
}

int call_with_handler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  if (lua_isfunction(lua, 2)) {
    lua_pushcclosure(lua, handle_error, 1);
  }
  lua_insert(lua, 1);
  const bool has_failed = lua_pcall(lua, 0, LUA_MULTRET, 1) != 0;
  lua_pushboolean(lua, has_failed ? 0 : 1);
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

/// Makes room on a coroutine's stack for the arguments of the current call. Lua does that outside
/// any protected call of the coroutine, where a refused allocation would terminate the process.
void grow_coroutine(lua_State* lua, lua_State* coroutine) {
  using Growth = std::pair<lua_State*, int>;
  Growth growth(coroutine, lua_gettop(lua));
  const lua_CFunction grow = [](lua_State* caller) {
    const auto [target, slots] = *static_cast<Growth*>(lua_touserdata(caller, 1));
    lua_checkstack(target, slots);  // Lua checks again and reports a stack that is full.
    return 0;
  };
  lua_pushcfunction(lua, grow);
  lua_pushlightuserdata(lua, &growth);
  if (ScriptEngine::of(lua).call_with_room(lua, 0) != 0) {
    lua_error(lua);
  }
  lua_pop(lua, 1);
}

int resume_coroutine(lua_State* lua) {
  if (lua_isthread(lua, 1)) {
    grow_coroutine(lua, lua_tothread(lua, 1));
  }
  return call_original(lua);
}

/// The result of coroutine.wrap(). Its upvalues are the coroutine and Lua's own result.
int resume_wrapped(lua_State* lua) {
  grow_coroutine(lua, lua_tothread(lua, lua_upvalueindex(1)));
  return lua_tocfunction(lua, lua_upvalueindex(2))(lua);
}

int wrap_coroutine(lua_State* lua) {
  call_original(lua);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, resume_wrapped, 2);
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

void open(lua_State* lua, const char* name, lua_CFunction library) {
  lua_pushcfunction(lua, library);
  lua_pushstring(lua, name);
  lua_call(lua, 1, 0);
}

}  // namespace

void wrap(lua_State* lua, const char* name, lua_CFunction wrapper) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, -2, name);
}

Sandbox::Sandbox(lua_State* lua) {
  open_libraries(lua);
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  guard_functions(lua);
  lua_newtable(lua);
  lock(lua);
  guard_ = luaL_ref(lua, LUA_REGISTRYINDEX);
  for (const char* name :
       {"bit", "cmsgpack", "coroutine", "math", "os", "redis", "string", "struct", "table"}) {
    lua_getfield(lua, -1, name);
    lock(lua);
    lua_setfield(lua, -2, name);
  }
  library_ = luaL_ref(lua, LUA_REGISTRYINDEX);
  make_registration(lua);

  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, guard_);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
}

void Sandbox::open_libraries(lua_State* lua) {
  open(lua, "", luaopen_base);
  open(lua, LUA_TABLIBNAME, luaopen_table);
  open(lua, LUA_STRLIBNAME, luaopen_string);
  open(lua, LUA_MATHLIBNAME, luaopen_math);
  lua_pushcfunction(lua, luaopen_bit);
  lua_call(lua, 0, 1);
  lua_setglobal(lua, "bit");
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

/// Replaces the unsafe functions in the globals on top of the stack.
void Sandbox::guard_functions(lua_State* lua) {
  wrap(lua, "next", read_through_proxy);
  lua_getfield(lua, -1, "next");
  lua_pushcclosure(lua, pairs_through_proxy, 1);
  lua_setfield(lua, -2, "pairs");
  wrap(lua, "rawget", read_through_proxy);
  wrap(lua, "rawset", change_table);
  wrap(lua, "setmetatable", change_table);
  constexpr luaL_Reg kReplaced[] = {
      {"load", load_pieces},    {"loadstring", load_string},         {"pcall", protected_call},
      {"unpack", unpack_table}, {"collectgarbage", collect_garbage}, {"xpcall", call_with_handler},
      {nullptr, nullptr}};
  luaL_register(lua, nullptr, kReplaced);

  lua_getfield(lua, -1, "table");
  for (const char* name : {"insert", "remove", "setn", "sort"}) {
    wrap(lua, name, change_table);
  }
  for (const char* name : {"foreach", "foreachi"}) {
    wrap(lua, name, read_through_proxy);
  }
  lua_pop(lua, 1);

  lua_getfield(lua, -1, "string");
  replace_patterns(lua);
  wrap(lua, "rep", repeat_text);
  wrap(lua, "find", find_text);
  for (const char* name : {"gfind", "gmatch", "gsub", "match"}) {
    wrap(lua, name, match_pattern);
  }
  lua_pop(lua, 1);

  lua_getfield(lua, -1, "coroutine");
  wrap(lua, "resume", resume_coroutine);
  wrap(lua, "wrap", wrap_coroutine);
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "bit");
  wrap(lua, "tohex", bits_to_hex);
  lua_pop(lua, 1);

  lua_getfield(lua, -1, "math");
  replace_random(lua);
  lua_pop(lua, 1);
}

void Sandbox::renew_json(lua_State* lua) {
  lua_pushliteral(lua, "cjson");
  lua_rawget(lua, -2);
  const auto old = locked_.find(lua_topointer(lua, -1));
  // Remove the old cjson table from the set of read-only tables. That set is keyed by address, and
  // a script's own table could get the same address after garbage collection.
  if (old != locked_.end()) {
    luaL_unref(lua, LUA_REGISTRYINDEX, old->second);
    locked_.erase(old);
  }
  lua_pop(lua, 1);
  lua_pushliteral(lua, "cjson");
  open_json(lua);
  lock(lua);
  lua_rawset(lua, -3);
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

void Sandbox::push_globals(lua_State* lua) {
  lua_newtable(lua);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, library_);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -5);
  }
  lua_pop(lua, 1);
  renew_json(lua);
  refuse_unknown(lua);

  lua_pushvalue(lua, -1);
  lock(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "_G");
}

void Sandbox::make_registration(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  open_registration(lua);
  refuse_unknown(lua);
  lock(lua);
  lua_setfield(lua, -2, "redis");
  refuse_unknown(lua);
  registration_ = luaL_ref(lua, LUA_REGISTRYINDEX);
}

void Sandbox::push_library_globals(lua_State* lua) {
  lua_newtable(lua);
  lua_createtable(lua, 0, 2);
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, -2, "__newindex");
  lua_setmetatable(lua, -2);
}

void Sandbox::forward_reads(lua_State* lua) {
  lua_getmetatable(lua, -1);
  lua_pushvalue(lua, -3);
  lua_setfield(lua, -2, "__index");
  lua_pop(lua, 3);
}

void Sandbox::push_registration(lua_State* lua) const {
  lua_rawgeti(lua, LUA_REGISTRYINDEX, registration_);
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
