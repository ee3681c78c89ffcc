// The redis.* API of Redis 7.0. Lua errors unwind with longjmp, so these functions must not hold
// objects with destructors. Source: https://redis.io/docs/interact/programmability/lua-api/ and
// https://redis.io/docs/interact/programmability/functions-intro/.
#include <algorithm>
#include <cmath>
#include <span>
#include <string>

#include "protocol/resp/ascii.h"
#include "protocol/scripts/script.h"
#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"
#include "server/scripting/runtime/values.h"

namespace kindred::scripting {

namespace {

int fail(lua_State* lua, const char* text) {
  push_error(lua, text);
  return lua_error(lua);
}

/// Implements redis.call(), which raises errors, and redis.pcall(), which returns them.
template <bool kRaises>
int call_command(lua_State* lua) {
  ScriptRunner& runner = ScriptRunner::of(lua);
  if (runner.is_loading()) {
    return fail(lua, "redis.call/pcall can only be called inside a script invocation");
  }
  if (!runner.take_arguments(lua)) {
    return kRaises ? lua_error(lua) : 1;
  }
  runner.pause(lua, ScriptRunner::Pause::kCommand);
  lua_settop(lua, 0);
  return runner.push_answer(lua) && kRaises ? lua_error(lua) : 1;
}

int acl_check_cmd(lua_State* lua) {
  ScriptRunner& runner = ScriptRunner::of(lua);
  if (!runner.take_arguments(lua)) {
    return lua_error(lua);
  }
  runner.pause(lua, ScriptRunner::Pause::kAccess);
  return runner.push_access(lua) ? 1 : lua_error(lua);
}

int error_reply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    push_error(lua, "wrong number or type of arguments");
    return 1;
  }
  if (lua_tostring(lua, 1)[0] != '-') {
    lua_pushliteral(lua, "-");
    lua_insert(lua, 1);
    lua_concat(lua, 2);
  }
  push_error(lua, lua_tostring(lua, 1));
  return 1;
}

int status_reply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    push_error(lua, "wrong number or type of arguments");
    return 1;
  }
  lua_createtable(lua, 0, 1);
  lua_pushvalue(lua, 1);
  lua_setfield(lua, -2, "ok");
  return 1;
}

int sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) {
    return fail(lua, "wrong number of arguments");
  }
  size_t size = 0;
  const char* bytes = lua_tolstring(lua, 1, &size);
  std::string& hex = ScriptRunner::of(lua).scratch();
  hex.clear();
  hex += scripts::sha1_hex(std::string_view(bytes == nullptr ? "" : bytes, size));
  lua_pushlstring(lua, hex.data(), hex.size());
  return 1;
}

int log(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count < 2) {
    return fail(lua, "redis.log() requires two arguments or more.");
  }
  if (lua_isnumber(lua, 1) == 0) {
    return fail(lua, "First argument must be a number (log level).");
  }
  const lua_Integer level = lua_tointeger(lua, 1);
  if (level < 0 || level > 3) {
    return fail(lua, "Invalid log level.");
  }
  ScriptRunner& runner = ScriptRunner::of(lua);
  std::string& text = runner.scratch();
  text.clear();
  constexpr size_t kLoggedMax = 1024;
  for (int i = 2; i <= count && text.size() < kLoggedMax; ++i) {
    size_t size = 0;
    const char* bytes = lua_tolstring(lua, i, &size);
    if (bytes != nullptr) {
      text.append(i == 2 ? 0 : 1, ' ').append(bytes, std::min(size, kLoggedMax - text.size()));
    }
  }
  runner.log(static_cast<int>(level), text);
  return 0;
}

int setresp(lua_State* lua) {
  if (lua_gettop(lua) != 1) {
    return fail(lua, "redis.setresp() requires one argument.");
  }
  const lua_Number version = lua_tonumber(lua, 1);
  if (version != 2 && version != 3) {
    return fail(lua, "RESP version must be 2 or 3.");
  }
  ScriptRunner::of(lua).set_resp_version(version == 3 ? resp::RespVersion::kResp3
                                                      : resp::RespVersion::kResp2);
  return 0;
}

/// Only validates the flags, because every write is always replicated.
int set_repl(lua_State* lua) {
  if (lua_gettop(lua) != 1) {
    return fail(lua, "redis.set_repl() requires one argument.");
  }
  if ((lua_tointeger(lua, 1) & ~3) != 0) {
    return fail(lua,
                "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  return 0;
}

int replicate_commands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

/// Always returns false, because Kindred has no script debugger.
int breakpoint(lua_State* lua) {
  lua_pushboolean(lua, 0);
  return 1;
}

int debug(lua_State*) {
  return 0;
}

int random(lua_State* lua) {
  const lua_Number chance = ScriptRunner::of(lua).random().next();
  const int count = lua_gettop(lua);
  if (count == 0) {
    lua_pushnumber(lua, chance);
    return 1;
  }
  if (count > 2) {
    return luaL_error(lua, "wrong number of arguments");
  }
  const int lowest = count == 2 ? luaL_checkint(lua, 1) : 1;
  const int highest = luaL_checkint(lua, count);
  luaL_argcheck(lua, lowest <= highest, count, "interval is empty");
  const lua_Number width = lua_Number{1} + highest - lowest;
  lua_pushnumber(lua, std::floor(chance * width) + lowest);
  return 1;
}

int randomseed(lua_State* lua) {
  ScriptRunner::of(lua).random().seed(luaL_checkint(lua, 1));
  return 0;
}

struct Constant {
  const char* name;
  int number;
};
constexpr Constant kLogConstants[] = {{"LOG_DEBUG", 0},
                                      {"LOG_VERBOSE", 1},
                                      {"LOG_NOTICE", 2},
                                      {"LOG_WARNING", 3},
                                      {"REDIS_VERSION_NUM", 0x00070407}};
constexpr Constant kWriteConstants[] = {
    {"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_REPLICA", 2}, {"REPL_SLAVE", 2}, {"REPL_ALL", 3}};

void set_constants(lua_State* lua, std::span<const Constant> constants) {
  for (const Constant& constant : constants) {
    lua_pushinteger(lua, constant.number);
    lua_setfield(lua, -2, constant.name);
  }
}

/// Adds redis.log() and the log and version constants to the table on top of the stack.
void open_log(lua_State* lua) {
  lua_pushcfunction(lua, log);
  lua_setfield(lua, -2, "log");
  set_constants(lua, kLogConstants);
  lua_pushliteral(lua, "7.4.7");
  lua_setfield(lua, -2, "REDIS_VERSION");
}

// --- redis.register_function() ---

/// Copies a Lua string or number into `text`, or returns null for any other type. It copies at most
/// one byte more than the size limit, which is enough for a later check to reject an oversized
/// text.
const char* read_lua_text(lua_State* lua, int index, std::string* text) {
  size_t size = 0;
  const char* bytes = lua_tolstring(lua, index, &size);
  if (bytes != nullptr) {
    text->assign(bytes, std::min(size, ScriptRunner::kTextBytesMax + 1));
  }
  return bytes;
}

/// Reads the flag names from the table on top of the stack.
bool read_flags(lua_State* lua, catalog::ScriptFlags* flags, std::string* name) {
  for (int i = 1;; ++i) {
    ScriptRunner::of(lua).spend(1);
    lua_rawgeti(lua, -1, i);
    if (lua_isnil(lua, -1)) {
      lua_pop(lua, 1);
      return true;
    }
    const char* text = read_lua_text(lua, -1, name);
    lua_pop(lua, 1);
    if (text == nullptr || !scripts::set_flag(resp::lower_case(*name), flags)) {
      return false;
    }
  }
}

struct NamedArguments {
  catalog::LibraryFunction* function;
  std::string* scratch;
  bool have_name = false;
};

/// Reads one named argument, whose key and value are on top of the stack. A callback is stored at
/// stack index 2. Returns an error message, or null on success.
const char* read_field(lua_State* lua, NamedArguments* arguments) {
  catalog::LibraryFunction* const function = arguments->function;
  if (lua_type(lua, -2) == LUA_TNUMBER) {
    return "unknown argument given to redis.register_function";
  }
  if (lua_type(lua, -2) != LUA_TSTRING) {
    return "named argument key given to redis.register_function is not a string";
  }
  const std::string_view key = lua_tostring(lua, -2);
  if (resp::equals_ignoring_case(key, "function_name")) {
    arguments->have_name = true;
    return read_lua_text(lua, -1, &function->name) != nullptr
               ? nullptr
               : "function_name argument given to redis.register_function must be a string";
  }
  if (resp::equals_ignoring_case(key, "description")) {
    return read_lua_text(lua, -1, &function->description.emplace()) != nullptr
               ? nullptr
               : "description argument given to redis.register_function must be a string";
  }
  if (resp::equals_ignoring_case(key, "callback")) {
    if (!lua_isfunction(lua, -1)) {
      return "callback argument given to redis.register_function must be a function";
    }
    lua_pushvalue(lua, -1);
    lua_replace(lua, 2);
    return nullptr;
  }
  if (resp::equals_ignoring_case(key, "flags")) {
    if (!lua_istable(lua, -1)) {
      return "flags argument to redis.register_function must be a table representing function "
             "flags";
    }
    return read_flags(lua, &function->flags, arguments->scratch) ? nullptr : "unknown flag given";
  }
  return "unknown argument given to redis.register_function";
}

/// Parses the form register_function{function_name = ..., callback = ...}.
const char* read_named(lua_State* lua, NamedArguments arguments) {
  if (!lua_istable(lua, 1)) {
    return "calling redis.register_function with a single argument is only applicable to Lua table "
           "(representing named arguments).";
  }
  lua_pushnil(lua);  // Reserves stack index 2 for the callback.
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
    const char* error = read_field(lua, &arguments);
    if (error != nullptr) {
      return error;
    }
  }
  if (!arguments.have_name) {
    return "redis.register_function must get a function name argument";
  }
  return lua_isnil(lua, 2) ? "redis.register_function must get a callback argument" : nullptr;
}

/// Parses the form register_function(name, callback).
const char* read_positional(lua_State* lua, catalog::LibraryFunction* function) {
  if (read_lua_text(lua, 1, &function->name) == nullptr) {
    return "first argument to redis.register_function must be a string";
  }
  return lua_isfunction(lua, 2) ? nullptr
                                : "second argument to redis.register_function must be a function";
}

int register_function(lua_State* lua) {
  ScriptRunner& runner = ScriptRunner::of(lua);
  const int count = lua_gettop(lua);
  const char* error = nullptr;
  if (!runner.is_loading()) {
    error = "redis.register_function can only be called on FUNCTION LOAD command";
  } else if (count < 1 || count > 2) {
    error = "wrong number of arguments to redis.register_function";
  } else {
    catalog::LibraryFunction& function = runner.next_function();
    error = count == 1 ? read_named(lua, {&function, &runner.scratch()})
                       : read_positional(lua, &function);
    if (error == nullptr) {
      lua_settop(lua, 2);
      error = runner.add_function(lua);
    }
  }
  return error != nullptr ? fail(lua, error) : 0;
}

}  // namespace

void open_registration(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"register_function", register_function}, {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  open_log(lua);
}

void open_redis(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"acl_check_cmd", acl_check_cmd},
                                     {"breakpoint", breakpoint},
                                     {"call", call_command<true>},
                                     {"debug", debug},
                                     {"error_reply", error_reply},
                                     {"pcall", call_command<false>},
                                     {"replicate_commands", replicate_commands},
                                     {"set_repl", set_repl},
                                     {"setresp", setresp},
                                     {"sha1hex", sha1hex},
                                     {"status_reply", status_reply},
                                     {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  set_constants(lua, kWriteConstants);
  open_log(lua);
}

void replace_random(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"random", random}, {"randomseed", randomseed}, {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace kindred::scripting
