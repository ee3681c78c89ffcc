// Wraps cjson to make it safe for untrusted scripts. The library computes sizes in 32 bits, and its
// buffers are outside the Lua heap. The wrappers check that a call fits within the memory limit,
// and let no buffer outlive the call.
#include <algorithm>
#include <cmath>
#include <string_view>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/engine.h"
#include "server/scripting/runtime/runner.h"

extern "C" {
#include <lua-cjson.h>
}

namespace kindred::scripting {

namespace {

constexpr int kJsonDepthMax = 1000;   // cjson's default nesting limit.
constexpr int kStackDepthMax = 3900;  // The nesting that fits in a C function's Lua stack.

/// Computes an upper bound on the buffer size that cjson needs to encode a value.
class JsonSize {
 public:
  explicit JsonSize(lua_State* lua)
      : lua_(lua), has_own_settings_(ScriptEngine::of(lua).running().is_json_changed()) {}

  size_t bytes() const { return bytes_; }

  /// Adds the value on top of the stack without popping it. Raises a Lua error if the total is too
  /// large.
  void add(int depth = 0) {
    constexpr size_t kScalarBytes = 32;
    constexpr size_t kBytesPerByte = 6;  // cjson reserves space to escape every byte.
    const int type = lua_type(lua_, -1);
    bytes_ += type == LUA_TSTRING ? kBytesPerByte * lua_objlen(lua_, -1) + 2 : kScalarBytes;
    if (bytes_ > ScriptEngine::encoded_bytes_max()) {
      abort_for_encoded_size(lua_);
    }
    if (type == LUA_TTABLE) {
      add_table(depth + 1);
    }
  }

 private:
  void add_table(int depth) {
    if (depth > (has_own_settings_ ? kStackDepthMax : kJsonDepthMax) ||
        lua_checkstack(lua_, 4) == 0) {
      luaL_error(lua_, "Cannot serialise, excessive depth (%d)", depth);
    }
    bool is_array = true;
    double highest = 0;
    double count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
      add(depth);
      const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      if (key < 1 || std::floor(key) != key) {
        is_array = false;
        lua_pushvalue(lua_, -2);
        add(depth);
        lua_pop(lua_, 1);
      }
      highest = std::max(highest, key);
      ++count;
    }
    if (is_array) {
      add_gaps(highest, count);
    }
  }

  /// Adds the size of the nulls that cjson writes for the missing indexes of a sparse array. With
  /// its default settings cjson rejects very sparse arrays, which caps the number of nulls.
  void add_gaps(double highest, double count) {
    constexpr double kNullBytes = 5;
    constexpr double kGapsAlwaysAllowed = 10;
    const double elements =
        has_own_settings_ ? highest : std::min(highest, 2 * count + kGapsAlwaysAllowed);
    const auto max = static_cast<double>(ScriptEngine::encoded_bytes_max());
    bytes_ += static_cast<size_t>(std::min(kNullBytes * elements, max));
    if (bytes_ > ScriptEngine::encoded_bytes_max()) {
      abort_for_encoded_size(lua_);
    }
  }

  lua_State* lua_;
  bool has_own_settings_;
  size_t bytes_ = 0;
};

/// Raises the error on top of the stack again, with the script position. cjson cannot add the
/// position itself, because its caller is a C function.
int raise_again(lua_State* lua) {
  luaL_where(lua, 1);
  lua_insert(lua, -2);
  if (lua_isstring(lua, -1) != 0) {
    lua_concat(lua, 2);
  }
  return lua_error(lua);
}

/// Calls the wrapped function with the same arguments, and reports errors as if the script had
/// called it directly.
void call_wrapped(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  if (lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) != 0) {
    raise_again(lua);
  }
}

int change_settings(lua_State* lua) {
  ScriptEngine::of(lua).running().note_json_changed();
  call_wrapped(lua);
  return lua_gettop(lua);
}

/// Implements encode_keep_buffer(). The setting is only remembered, in the upvalue.
int remember_keep_buffer(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) <= 1, 2, "found too many arguments");
  if (!lua_isnoneornil(lua, 1)) {
    constexpr const char* kOptions[] = {"off", "on", nullptr};
    ScriptEngine::of(lua).running().note_json_changed();
    lua_pushboolean(lua, lua_isboolean(lua, 1) ? lua_toboolean(lua, 1)
                                               : luaL_checkoption(lua, 1, nullptr, kOptions));
    lua_replace(lua, lua_upvalueindex(1));
  }
  lua_pushvalue(lua, lua_upvalueindex(1));
  return 1;
}

/// Calls the wrapped function, which needs at most `bytes` of memory, with the only argument.
int convert_json(lua_State* lua, size_t bytes) {
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  return ScriptEngine::of(lua).call_with_room(lua, bytes) != 0 ? raise_again(lua) : 1;
}

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonSize size(lua);
  size.add();
  return convert_json(lua, 2 * size.bytes());  // The buffer and the result.
}

/// Returns an upper bound on the memory for cjson's buffer and the values that `json` describes.
size_t decoded_bytes_max(std::string_view json) {
  // A table may have twice as many slots as it uses.
  constexpr size_t kTableBytes = 80;
  constexpr size_t kElementBytes = 32;
  constexpr size_t kFieldBytes = 48;  // In addition to kElementBytes.
  constexpr size_t kStringBytes = 40;
  size_t bytes = 2 * json.size();
  for (size_t at = 0; at < json.size(); ++at) {
    if (json[at] == '"') {
      bytes += kStringBytes;
      for (++at; at < json.size() && json[at] != '"';) {
        at += json[at] == '\\' ? 2 : 1;
      }
    } else if (json[at] == '[' || json[at] == '{') {
      bytes += kTableBytes;
    } else if (json[at] == ',') {
      bytes += kElementBytes;
    } else if (json[at] == ':') {
      bytes += kFieldBytes;
    }
  }
  return bytes;
}

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  size_t size = 0;
  const char* json = luaL_checklstring(lua, 1, &size);
  return convert_json(lua, decoded_bytes_max({json, size}));
}

void guard(lua_State* lua);

int new_json_instance(lua_State* lua) {
  call_wrapped(lua);
  guard(lua);
  return 1;
}

/// Installs the wrappers in the cjson table on top of the stack.
void guard(lua_State* lua) {
  lua_getfield(lua, -1, "encode_keep_buffer");
  lua_pushboolean(lua, 0);
  lua_call(lua, 1, 0);
  lua_pushboolean(lua, 1);
  lua_pushcclosure(lua, remember_keep_buffer, 1);
  lua_setfield(lua, -2, "encode_keep_buffer");
  wrap(lua, "encode", encode_json);
  wrap(lua, "decode", decode_json);
  wrap(lua, "new", new_json_instance);
  for (const char* name :
       {"encode_sparse_array", "encode_max_depth", "decode_max_depth", "encode_number_precision",
        "encode_invalid_numbers", "decode_invalid_numbers"}) {
    wrap(lua, name, change_settings);
  }
}

}  // namespace

void abort_for_encoded_size(lua_State* lua) {
  ScriptRunner& runner = ScriptEngine::of(lua).running();
  runner.abort("not enough memory: the encoded text may be too long (over 64 MB)");
  runner.check_time_slice(lua);
}

void open_json(lua_State* lua) {
  lua_pushcfunction(lua, luaopen_cjson);
  lua_call(lua, 0, 1);
  guard(lua);
}

}  // namespace kindred::scripting
