// The cmsgpack library of Redis scripts. Source: https://github.com/msgpack/msgpack, spec.md.
#include <algorithm>
#include <bit>
#include <climits>
#include <cmath>
#include <cstdint>
#include <string_view>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

constexpr int kNestingMax = 16;  // Tables nested deeper than this are encoded as nil.

/// Encodes Lua values into the runner's scratch buffer, so that a Lua error cannot leak memory.
class Packer {
 public:
  explicit Packer(lua_State* lua) : lua_(lua), runner_(ScriptRunner::of(lua)) {}

  /// Encodes and pops the value on top of the stack.
  void pack(int level) {
    luaL_checkstack(lua_, 5, "in function mp_encode_lua_type");
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING) {
      pack_string();
    } else if (type == LUA_TBOOLEAN) {
      put(lua_toboolean(lua_, -1) != 0 ? 0xc3 : 0xc2);
    } else if (type == LUA_TNUMBER) {
      pack_number(lua_tonumber(lua_, -1));
    } else if (type == LUA_TTABLE && level < kNestingMax) {
      pack_table(level);
    } else {
      put(0xc0);
    }
    lua_pop(lua_, 1);
  }

 private:
  void put(int byte) {
    const char one = static_cast<char>(byte);
    runner_.append({&one, 1});
  }
  /// Writes the marker `first`, followed by the low `bytes` bytes of `number` in big-endian order.
  void put_sized(int first, uint64_t number, unsigned bytes) {
    put(first);
    for (unsigned shift = bytes * CHAR_BIT; shift > 0; shift -= CHAR_BIT) {
      put(static_cast<int>(number >> (shift - CHAR_BIT) & UINT8_MAX));
    }
  }

  static unsigned bytes_needed(uint64_t number) {
    return number <= UINT8_MAX ? 1 : number <= UINT16_MAX ? 2 : number <= UINT32_MAX ? 4 : 8;
  }

  void pack_string() {
    size_t size = 0;
    const char* bytes = lua_tolstring(lua_, -1, &size);
    if (size < 32) {
      put(0xa0 | static_cast<int>(size));
    } else {
      put_sized(0xd9 + std::countr_zero(bytes_needed(size)), size, bytes_needed(size));
    }
    runner_.append({bytes, size});
  }

  void pack_number(double number) {
    constexpr double kEnd = 9223372036854775808.0;
    if (number >= -kEnd && number < kEnd && std::trunc(number) == number) {
      pack_integer(static_cast<int64_t>(number));
    } else if (const auto narrow = static_cast<float>(number);
               static_cast<double>(narrow) == number) {
      put_sized(0xca, std::bit_cast<uint32_t>(narrow), 4);
    } else {
      put_sized(0xcb, std::bit_cast<uint64_t>(number), 8);
    }
  }

  void pack_integer(int64_t number) {
    const auto bits = static_cast<uint64_t>(number);
    if (number >= -32 && number <= INT8_MAX) {
      put(static_cast<int>(bits & UINT8_MAX));
    } else {
      // The markers for 1, 2, 4 and 8 bytes are consecutive. Negative numbers need a sign bit.
      const unsigned bytes = bytes_needed(number >= 0 ? bits : ~bits << 1);
      put_sized((number >= 0 ? 0xcc : 0xd0) + std::countr_zero(bytes), bits, bytes);
    }
  }

  void pack_size(uint64_t size, int short_form, int long_form) {
    if (size <= 15) {
      put(short_form | static_cast<int>(size));
    } else if (size <= UINT16_MAX) {
      put_sized(long_form, size, 2);
    } else {
      put_sized(long_form + 1, size, 4);
    }
  }

  void pack_table(int level) {
    if (is_array()) {
      const size_t size = lua_objlen(lua_, -1);
      pack_size(size, 0x90, 0xdc);
      for (size_t i = 1; i <= size; ++i) {
        lua_rawgeti(lua_, -1, static_cast<int>(i));
        pack(level + 1);
      }
      return;
    }
    uint64_t size = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
      runner_.spend(1);
      ++size;
    }
    pack_size(size, 0x80, 0xde);
    lua_pushnil(lua_);
    while (lua_next(lua_, -2) != 0) {
      lua_pushvalue(lua_, -2);
      pack(level + 1);
      pack(level + 1);
    }
  }

  /// Returns whether the table's keys are exactly the integers 1 to n.
  bool is_array() {
    int highest = 0;
    int count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; ++count) {
      runner_.spend(1);
      lua_pop(lua_, 1);
      const double key = lua_type(lua_, -1) == LUA_TNUMBER ? lua_tonumber(lua_, -1) : 0;
      if (!(key > 0 && key <= INT_MAX && std::trunc(key) == key)) {
        lua_pop(lua_, 1);
        return false;
      }
      highest = std::max(highest, static_cast<int>(key));
    }
    return highest == count;
  }

  lua_State* lua_;
  ScriptRunner& runner_;
};

int pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) {
    return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  }
  ScriptRunner& runner = ScriptRunner::of(lua);
  runner.scratch().clear();
  for (int i = 1; i <= count; ++i) {
    luaL_checkstack(lua, 1, "in function mp_check");
    lua_pushvalue(lua, i);
    Packer(lua).pack(0);
  }
  runner.push_scratch(lua);
  return 1;
}

class Unpacker {
 public:
  Unpacker(lua_State* lua, std::string_view bytes) : lua_(lua), rest_(bytes) {}

  size_t left() const { return rest_.size(); }

  void unpack() {
    ScriptRunner::of(lua_).spend(1);
    luaL_checkstack(lua_, 3,
                    "too many return values at once; use unpack_one or unpack_limit instead.");
    const auto first = static_cast<uint8_t>(take(1).front());
    if (first <= INT8_MAX || first >= 0xe0) {
      lua_pushnumber(lua_, static_cast<int8_t>(first));
    } else if (first < 0xa0) {
      unpack_table(first & 0xfU, /*is_map=*/first < 0x90);
    } else if (first < 0xc0) {
      unpack_string(first & 0x1fU);
    } else {
      unpack_marked(first);
    }
  }

 private:
  std::string_view take(size_t size) {
    if (rest_.size() < size) {
      luaL_error(lua_, "Missing bytes in input.");
    }
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return taken;
  }
  uint64_t take_number(size_t bytes) {
    uint64_t number = 0;
    for (const char byte : take(bytes)) {
      number = number << CHAR_BIT | static_cast<uint8_t>(byte);
    }
    return number;
  }
  template <typename Integer>
  void unpack_integer() {
    lua_pushnumber(lua_,
                   static_cast<lua_Number>(static_cast<Integer>(take_number(sizeof(Integer)))));
  }

  void unpack_marked(uint8_t first) {
    switch (first) {
      case 0xc0:
        return lua_pushnil(lua_);
      case 0xc2:
      case 0xc3:
        return lua_pushboolean(lua_, first & 1);
      case 0xca:
        return lua_pushnumber(lua_, std::bit_cast<float>(static_cast<uint32_t>(take_number(4))));
      case 0xcb:
        return lua_pushnumber(lua_, std::bit_cast<double>(take_number(8)));
      case 0xcc:
        return unpack_integer<uint8_t>();
      case 0xcd:
        return unpack_integer<uint16_t>();
      case 0xce:
        return unpack_integer<uint32_t>();
      case 0xcf:  // Redis also decodes uint64 as signed.
      case 0xd3:
        return unpack_integer<int64_t>();
      case 0xd0:
        return unpack_integer<int8_t>();
      case 0xd1:
        return unpack_integer<int16_t>();
      case 0xd2:
        return unpack_integer<int32_t>();
      case 0xd9:
      case 0xda:
      case 0xdb:
        return unpack_string(take_number(size_t{1} << (first - 0xd9)));
      case 0xdc:
      case 0xdd:
        return unpack_table(take_number(size_t{2} << (first - 0xdc)), /*is_map=*/false);
      case 0xde:
      case 0xdf:
        return unpack_table(take_number(size_t{2} << (first - 0xde)), /*is_map=*/true);
      default:
        luaL_error(lua_, "Bad data format in input.");
    }
  }

  void unpack_string(size_t size) {
    const std::string_view bytes = take(size);
    lua_pushlstring(lua_, bytes.data(), bytes.size());
  }

  void unpack_table(uint64_t size, bool is_map) {
    // Limit the nesting, so that neither the Lua stack nor the C stack overflows.
    constexpr int kDepthMax = 2000;
    if (++depth_ > kDepthMax) {
      luaL_error(lua_, "Bad data format in input.");
    }
    lua_newtable(lua_);
    for (uint64_t i = 1; i <= size; ++i) {
      is_map ? unpack() : lua_pushnumber(lua_, static_cast<lua_Number>(i));  // Pushes the key.
      unpack();
      lua_settable(lua_, -3);
    }
    --depth_;
  }

  lua_State* lua_;
  std::string_view rest_;
  int depth_ = 0;
};

/// Decodes values. If a limit or offset is given, the first result is the offset at which to
/// continue.
int unpack_from(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  size_t size = 0;
  const char* bytes = luaL_checklstring(lua, 1, &size);
  if (offset < 0 || limit < 0) {
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  if (static_cast<size_t>(offset) > size) {
    return luaL_error(lua, "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  const bool takes_all = limit == 0 && offset == 0;
  Unpacker unpacker(lua, std::string_view(bytes, size).substr(static_cast<size_t>(offset)));
  int count = 0;
  while (unpacker.left() > 0 && (takes_all || count < limit)) {
    unpacker.unpack();
    ++count;
  }
  if (takes_all) {
    return count;
  }
  luaL_checkstack(lua, 1, "in function mp_unpack_full");
  lua_pushnumber(lua, unpacker.left() == 0 ? -1 : static_cast<lua_Number>(size - unpacker.left()));
  lua_insert(lua, 2);
  return count + 1;
}

int unpack(lua_State* lua) {
  return unpack_from(lua, 0, 0);
}

int unpack_one(lua_State* lua) {
  const lua_Integer offset = luaL_optinteger(lua, 2, 0);
  lua_settop(lua, 1);
  return unpack_from(lua, 1, offset);
}

int unpack_limit(lua_State* lua) {
  const lua_Integer limit = luaL_checkinteger(lua, 2);
  const lua_Integer offset = luaL_optinteger(lua, 3, 0);
  lua_settop(lua, 1);
  return unpack_from(lua, limit, offset);
}

}  // namespace

void open_cmsgpack(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"pack", pack},
                                     {"unpack", unpack},
                                     {"unpack_one", unpack_one},
                                     {"unpack_limit", unpack_limit},
                                     {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  lua_pushliteral(lua, "cmsgpack");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "lua-cmsgpack 0.4.0");
  lua_setfield(lua, -2, "_VERSION");
}

}  // namespace kindred::scripting
