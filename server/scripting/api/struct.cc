// The struct library of Redis scripts, which packs C structures. Source:
// http://www.inf.puc-rio.br/~roberto/struct/.
#include <algorithm>
#include <bit>
#include <climits>
#include <cstdint>
#include <string_view>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

constexpr int kIntegerBytesMax = 32;

struct Item {
  char option = '\0';
  size_t size = 0;
  size_t padding = 0;  // The number of alignment bytes before the item.

  bool is_integer() const {
    return std::string_view("bBhHlLTiI").find(option) != std::string_view::npos;
  }
  bool is_signed() const { return std::string_view("bhli").find(option) != std::string_view::npos; }
  bool is_control() const {
    return !is_integer() && std::string_view("xfdcs").find(option) == std::string_view::npos;
  }
};

/// Parses a format string item by item. It owns no resources, because Lua errors unwind with
/// longjmp.
class Format {
 public:
  Format(lua_State* lua, const char* text) : lua_(lua), next_(text) {}

  bool is_big_endian() const { return is_big_endian_; }
  bool at_end() const { return *next_ == '\0'; }

  /// Returns the next item, aligned for offset `position`. Control options are applied immediately.
  Item next(size_t position) {
    ScriptRunner::of(lua_).spend(1);
    Item item;
    item.option = *next_++;
    item.size = size_of(item.option);
    const size_t aligned = std::min(item.size, alignment_);
    if (aligned > 0 && item.option != 'c') {
      item.padding = (aligned - (position & (aligned - 1))) & (aligned - 1);
    }
    if (item.is_control()) {
      control(item.option);
    }
    return item;
  }

 private:
  int number(int otherwise) {
    if (*next_ < '0' || *next_ > '9') {
      return otherwise;
    }
    int number = 0;
    for (; *next_ >= '0' && *next_ <= '9'; ++next_) {
      const int digit = *next_ - '0';
      if (number > (INT_MAX - digit) / 10) {
        luaL_error(lua_, "integral size overflow");
      }
      number = number * 10 + digit;
    }
    return number;
  }

  size_t size_of(char option) {
    switch (option) {
      case 'b':
      case 'B':
      case 'x':
        return 1;
      case 'h':
      case 'H':
        return sizeof(int16_t);
      case 'l':
      case 'L':
      case 'T':
      case 'd':
        return sizeof(int64_t);
      case 'f':
        return sizeof(float);
      case 'c':
        return static_cast<size_t>(number(1));
      case 'i':
      case 'I':
        return integer_size();
      default:
        return 0;
    }
  }

  size_t integer_size() {
    const int size = number(sizeof(int));
    if (size > kIntegerBytesMax) {
      luaL_error(lua_, "integral size %d is larger than limit of %d", size, kIntegerBytesMax);
    }
    return static_cast<size_t>(size);
  }

  void control(char option) {
    if (option == '>' || option == '<') {
      is_big_endian_ = option == '>';
    } else if (option == '!') {
      const int alignment = number(sizeof(int64_t));
      if (!std::has_single_bit(static_cast<unsigned>(alignment))) {
        luaL_error(lua_, "alignment %d is not a power of 2", alignment);
      }
      alignment_ = static_cast<size_t>(alignment);
    } else if (option != ' ') {
      luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", option));
    }
  }

  lua_State* lua_;
  const char* next_;
  bool is_big_endian_ = false;
  size_t alignment_ = 1;
};

void add_number(luaL_Buffer* out, uint64_t bits, size_t size, bool is_big_endian) {
  char bytes[kIntegerBytesMax];
  for (size_t i = 0; i < size; ++i) {
    bytes[is_big_endian ? size - 1 - i : i] =
        i < sizeof(bits) ? static_cast<char>(bits >> (i * CHAR_BIT)) : '\0';
  }
  luaL_addlstring(out, bytes, size);
}

uint64_t read_number(std::string_view bytes, bool is_big_endian) {
  uint64_t bits = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    const char byte = bytes[is_big_endian ? i : bytes.size() - 1 - i];
    bits = bits << CHAR_BIT | static_cast<uint8_t>(byte);
  }
  return bits;
}

/// Converts a number to an integer as x86 does. In C, an out-of-range conversion is undefined.
uint64_t integer_bits_of(lua_Number number) {
  constexpr lua_Number kSignedEnd = 9223372036854775808.0;
  if (number >= kSignedEnd && number < 2 * kSignedEnd) {
    return static_cast<uint64_t>(number);
  }
  const bool fits = number >= -kSignedEnd && number < kSignedEnd;
  return static_cast<uint64_t>(fits ? static_cast<int64_t>(number) : INT64_MIN);
}

int struct_pack(lua_State* lua) {
  Format format(lua, luaL_checkstring(lua, 1));
  lua_pushnil(lua);  // Separates the arguments from the buffer's stack slots.
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  size_t written = 0;
  for (int argument = 2; !format.at_end();) {
    const Item item = format.next(written);
    for (size_t i = 0; i < item.padding; ++i) {
      luaL_addchar(&out, '\0');
    }
    written += item.padding + item.size;
    const bool is_big = format.is_big_endian();
    if (item.is_integer()) {
      add_number(&out, integer_bits_of(luaL_checknumber(lua, argument++)), item.size, is_big);
    } else if (item.option == 'x') {
      luaL_addchar(&out, '\0');
    } else if (item.option == 'f') {
      const auto number = static_cast<float>(luaL_checknumber(lua, argument++));
      add_number(&out, std::bit_cast<uint32_t>(number), item.size, is_big);
    } else if (item.option == 'd') {
      add_number(&out, std::bit_cast<uint64_t>(luaL_checknumber(lua, argument++)), item.size,
                 is_big);
    } else if (!item.is_control()) {
      size_t length = 0;
      const char* bytes = luaL_checklstring(lua, argument++, &length);
      const size_t size = item.size == 0 ? length : item.size;
      luaL_argcheck(lua, length >= size, argument, "string too short");
      luaL_addlstring(&out, bytes, size);
      written += size - item.size;
      if (item.option == 's') {
        luaL_addchar(&out, '\0');
        ++written;
      }
    }
  }
  luaL_pushresult(&out);
  return 1;
}

void push_number(lua_State* lua, const Item& item, uint64_t bits) {
  if (item.option == 'f') {
    lua_pushnumber(lua, std::bit_cast<float>(static_cast<uint32_t>(bits)));
  } else if (item.option == 'd') {
    lua_pushnumber(lua, std::bit_cast<double>(bits));
  } else if (item.is_signed()) {
    const size_t unused =
        item.size == 0 || item.size > sizeof(bits) ? 0 : (sizeof(bits) - item.size) * CHAR_BIT;
    lua_pushnumber(lua, static_cast<lua_Number>(static_cast<int64_t>(bits << unused) >> unused));
  } else {
    lua_pushnumber(lua, static_cast<lua_Number>(bits));
  }
}

int struct_unpack(lua_State* lua) {
  Format format(lua, luaL_checkstring(lua, 1));
  size_t length = 0;
  const char* bytes = luaL_checklstring(lua, 2, &length);
  const std::string_view data(bytes, length);
  const lua_Integer start = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, start != 0, 3, "offset must be 1 or greater");
  auto position = static_cast<size_t>(start) - 1;
  int results = 0;
  while (!format.at_end()) {
    const Item item = format.next(position);
    position += item.padding;
    size_t size = item.size;
    luaL_argcheck(lua, size <= length && position <= length - size, 2, "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    if (item.option == 'c') {
      if (size == 0) {
        if (results == 0 || lua_isnumber(lua, -1) == 0) {
          luaL_error(lua, "format 'c0' needs a previous size");
        }
        size = static_cast<size_t>(integer_bits_of(lua_tonumber(lua, -1)));
        lua_pop(lua, 1);
        --results;
        luaL_argcheck(lua, size <= length && position <= length - size, 2, "data string too short");
      }
      lua_pushlstring(lua, data.data() + position, size);
      ++results;
    } else if (item.option == 's') {
      const size_t end = data.find('\0', position);
      if (end == std::string_view::npos) {
        luaL_error(lua, "unfinished string in data");
      }
      lua_pushlstring(lua, data.data() + position, end - position);
      size = end - position + 1;
      ++results;
    } else if (!item.is_control() && item.option != 'x') {
      push_number(lua, item, read_number(data.substr(position, size), format.is_big_endian()));
      ++results;
    }
    position += size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(position + 1));
  return results + 1;
}

int size(lua_State* lua) {
  Format format(lua, luaL_checkstring(lua, 1));
  size_t position = 0;
  while (!format.at_end()) {
    const Item item = format.next(position);
    if (item.option == 's') {
      luaL_argerror(lua, 1, "option 's' has no fixed size");
    } else if (item.option == 'c' && item.size == 0) {
      luaL_argerror(lua, 1, "option 'c0' has no fixed size");
    }
    position += item.padding + item.size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(position));
  return 1;
}

}  // namespace

void open_struct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", size}, {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace kindred::scripting
