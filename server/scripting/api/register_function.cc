// Implements redis.register_function() as in Redis 7.0. Lua errors unwind with longjmp, so these
// functions must not hold objects with destructors. Source:
// https://redis.io/docs/interact/programmability/functions-intro/.
#include <algorithm>
#include <string>

#include "protocol/resp/ascii.h"
#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"
#include "server/scripting/runtime/values.h"

namespace kindred::scripting {

namespace {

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
  if (error != nullptr) {
    push_error(lua, error);
    return lua_error(lua);
  }
  return 0;
}

}  // namespace

void open_registration(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"register_function", register_function}, {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  open_log(lua);
}

}  // namespace kindred::scripting
