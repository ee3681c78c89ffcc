#include "server/scripting/runtime/stack.h"

namespace kindred::scripting {

namespace {

/// Pushes "ERR " followed by the value as tostring() would format it.
void push_text(lua_State* lua, int index) {
  lua_pushliteral(lua, "ERR ");
  if (lua_isstring(lua, index) != 0) {
    lua_pushvalue(lua, index);
  } else if (lua_isnil(lua, index)) {
    lua_pushliteral(lua, "nil");
  } else if (lua_isboolean(lua, index)) {
    lua_pushstring(lua, lua_toboolean(lua, index) != 0 ? "true" : "false");
  } else {
    lua_pushfstring(lua, "%s: %p", luaL_typename(lua, index), lua_topointer(lua, index));
  }
  lua_concat(lua, 2);
}

}  // namespace

int describe_error(lua_State* lua) {
  lua_settop(lua, 1);
  if (lua_istable(lua, 1) == 0) {
    lua_createtable(lua, 0, 3);
    push_text(lua, 1);
    lua_setfield(lua, -2, "err");
  }
  lua_Debug frame;
  if (lua_getstack(lua, 1, &frame) == 0) {
    return 1;
  }
  lua_getinfo(lua, "nSl", &frame);
  for (int level = 2; frame.what[0] == 'C' && lua_getstack(lua, level, &frame) != 0; ++level) {
    lua_getinfo(lua, "nSl", &frame);
  }
  lua_pushstring(lua, frame.source);
  lua_setfield(lua, -2, "source");
  lua_pushinteger(lua, frame.currentline);
  lua_setfield(lua, -2, "line");
  return 1;
}

void push_strings(lua_State* lua, std::span<const std::string_view> strings) {
  lua_createtable(lua, static_cast<int>(strings.size()), 0);
  int index = 0;
  for (const std::string_view string : strings) {
    lua_pushlstring(lua, string.data(), string.size());
    lua_rawseti(lua, -2, ++index);
  }
}

std::string_view text_field(lua_State* lua, int index, const char* name) {
  lua_pushstring(lua, name);
  lua_rawget(lua, index);
  const char* text = lua_tostring(lua, -1);
  return text == nullptr ? std::string_view() : std::string_view(text);
}

bool compile_text(lua_State* lua, std::string_view code, const char* name) {
  if (code.starts_with(LUA_SIGNATURE[0])) {
    lua_pushfstring(lua, "user_script:1: %s", kBytecodeRefused);
    return false;
  }
  lua_pushstring(lua, name);  // Lua's parser does not protect the name from garbage collection.
  const int status = luaL_loadbuffer(lua, code.data(), code.size(), lua_tostring(lua, -1));
  lua_remove(lua, -2);
  return status == 0;
}

}  // namespace kindred::scripting
