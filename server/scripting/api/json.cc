// The cjson library of Redis scripts, with the results and error messages of Lua CJSON 2.1.0. That
// library can be neither interrupted nor abandoned. Source: its manual, and RFC 8259.
#include <algorithm>
#include <charconv>
#include <climits>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <new>
#include <optional>
#include <string_view>
#include <utility>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

// The characters that have a short escape sequence, and the letters that stand for them.
constexpr std::string_view kEscapedCharacters = "\"\\/\b\f\n\r\t";
constexpr std::string_view kEscapeLetters = "\"\\/bfnrt";

JsonSettings& settings_of(lua_State* lua) {
  return *static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

class JsonEncoder {
 public:
  explicit JsonEncoder(lua_State* lua)
      : lua_(lua), runner_(ScriptRunner::of(lua)), settings_(settings_of(lua)) {}

  /// Appends the value on top of the stack to the runner's scratch buffer, and pops it.
  void encode(int depth) {
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING) {
      encode_string(-1);
    } else if (type == LUA_TNUMBER) {
      encode_number(-1);
    } else if (type == LUA_TBOOLEAN) {
      runner_.append(lua_toboolean(lua_, -1) != 0 ? "true" : "false");
    } else if (type == LUA_TTABLE) {
      encode_table(depth + 1);
    } else if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA) {  // The latter is cjson.null.
      runner_.append("null");
    } else {
      refuse(-1, "type not supported");
    }
    lua_pop(lua_, 1);
  }

 private:
  void refuse(int index, const char* reason) {
    luaL_error(lua_, "Cannot serialise %s: %s", luaL_typename(lua_, index), reason);
  }

  void encode_string(int index) {
    constexpr size_t kPlainBytesMax = 4096;  // Long text is copied in parts, so that it can yield.
    size_t size = 0;
    const char* bytes = lua_tolstring(lua_, index, &size);
    runner_.append("\"");
    size_t done = 0;
    for (size_t at = 0; at < size; ++at) {
      const auto byte = static_cast<unsigned char>(bytes[at]);
      const bool is_plain =
          byte >= ' ' && byte != '"' && byte != '\\' && byte != '/' && byte != 0x7f;
      if (!is_plain || at - done == kPlainBytesMax) {
        runner_.append({bytes + done, at - done});
        done = is_plain ? at : at + 1;
      }
      if (!is_plain) {
        escape(byte);
      }
    }
    runner_.append({bytes + done, size - done});
    runner_.append("\"");
  }

  void escape(unsigned char byte) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    const size_t known = kEscapedCharacters.find(static_cast<char>(byte));
    if (known != std::string_view::npos) {
      const char text[] = {'\\', kEscapeLetters[known]};
      return runner_.append({text, sizeof(text)});
    }
    const char text[] = {'\\', 'u', '0', '0', kDigits[byte / 16], kDigits[byte % 16]};
    runner_.append({text, sizeof(text)});
  }

  void encode_number(int index) {
    const double number = lua_tonumber(lua_, index);
    if (!std::isfinite(number) && settings_.encode_invalid_numbers != JsonSettings::kOn) {
      return settings_.encode_invalid_numbers == JsonSettings::kNull
                 ? runner_.append("null")
                 : refuse(index, "must not be NaN or Inf");
    }
    char text[32];
    const char* const end =
        std::to_chars(text, std::end(text), std::isnan(number) ? std::fabs(number) : number,
                      std::chars_format::general, settings_.encode_number_precision)
            .ptr;
    runner_.append({text, end});
  }

  void encode_table(int depth) {
    if (depth > settings_.encode_max_depth || lua_checkstack(lua_, 3) == 0) {
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    }
    if (const int length = array_length(); length > 0) {
      for (int i = 0; i < length; ++i) {
        runner_.append(i == 0 ? "[" : ",");
        lua_rawgeti(lua_, -1, i + 1);
        encode(depth);
      }
      return runner_.append("]");
    }
    runner_.append("{");
    lua_pushnil(lua_);
    for (bool is_first = true; lua_next(lua_, -2) != 0; is_first = false) {
      runner_.append(is_first ? "" : ",");
      encode_key();
      encode(depth);
    }
    runner_.append("}");
  }

  void encode_key() {
    if (lua_type(lua_, -2) == LUA_TNUMBER) {
      runner_.append("\"");
      encode_number(-2);
      runner_.append("\"");
    } else if (lua_type(lua_, -2) == LUA_TSTRING) {
      encode_string(-2);
    } else {
      refuse(-2, "table key must be a number or string");
    }
    runner_.append(":");
  }

  /// Returns the highest index of the table on top of the stack, or 0 if it is to be an object.
  int array_length() {
    double highest = 0;
    double count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; ++count) {
      runner_.spend(1);
      lua_pop(lua_, 1);
      const double key = lua_type(lua_, -1) == LUA_TNUMBER ? lua_tonumber(lua_, -1) : 0;
      if (key < 1 || key > INT_MAX || std::floor(key) != key) {
        lua_pop(lua_, 1);
        return 0;
      }
      highest = std::max(highest, key);
    }
    const bool is_sparse = settings_.sparse_ratio > 0 && highest > count * settings_.sparse_ratio &&
                           highest > settings_.sparse_safe;
    if (is_sparse && settings_.sparse_convert == JsonSettings::kOff) {
      refuse(-1, "excessively sparse array");
    }
    return is_sparse ? 0 : static_cast<int>(highest);
  }

  lua_State* lua_;
  ScriptRunner& runner_;
  const JsonSettings& settings_;
};

/// Decodes text that ends at its first NUL byte.
class JsonDecoder {
 public:
  JsonDecoder(lua_State* lua, const char* text)
      : lua_(lua),
        runner_(ScriptRunner::of(lua)),
        settings_(settings_of(lua)),
        text_(text),
        next_(text) {}

  void decode() {
    advance();
    push_value(0);
    advance();
    expect(token_ == kEnd, "the end");
  }

 private:
  // Tokens are identified by the address of their name, which appears in error messages.
  static constexpr char kObjectBegin[] = "T_OBJ_BEGIN";
  static constexpr char kObjectEnd[] = "T_OBJ_END";
  static constexpr char kArrayBegin[] = "T_ARR_BEGIN";
  static constexpr char kArrayEnd[] = "T_ARR_END";
  static constexpr char kColon[] = "T_COLON";
  static constexpr char kComma[] = "T_COMMA";
  static constexpr char kEnd[] = "T_END";
  static constexpr char kString[] = "T_STRING";
  static constexpr char kNumber[] = "T_NUMBER";
  static constexpr char kBoolean[] = "T_BOOLEAN";
  static constexpr char kNull[] = "T_NULL";

  void expect(bool holds, const char* expected) {
    if (!holds) {
      luaL_error(lua_, "Expected %s but found %s at character %d", expected, token_,
                 static_cast<int>(token_begin_ - text_) + 1);
    }
  }

  /// Pushes the value that starts with the current token.
  void push_value(int depth) {
    if (token_ != kObjectBegin && token_ != kArrayBegin) {
      return expect(token_ == kString || token_ == kNumber || token_ == kBoolean || token_ == kNull,
                    "value");
    }
    if (++depth > settings_.decode_max_depth || lua_checkstack(lua_, 4) == 0) {
      luaL_error(lua_, "Found too many nested data structures (%d) at character %d", depth,
                 static_cast<int>(next_ - text_));
    }
    const bool is_object = token_ == kObjectBegin;
    const char* const end = is_object ? kObjectEnd : kArrayEnd;
    lua_newtable(lua_);
    advance();
    for (int index = 1; token_ != end; ++index) {
      if (index > 1) {
        expect(token_ == kComma, is_object ? "comma or object end" : "comma or array end");
        advance();
      }
      if (is_object) {
        expect(token_ == kString, "object key string");
        advance();
        expect(token_ == kColon, "colon");
        advance();
      }
      push_value(depth);
      is_object ? lua_rawset(lua_, -3) : lua_rawseti(lua_, -2, index);
      advance();
    }
  }

  /// Reads the next token, and pushes its value if it has one. A malformed token gets a description
  /// of its fault as its name.
  void advance() {
    constexpr std::string_view kSigns = "{}[]:,";
    constexpr const char* kSignTokens[] = {kObjectBegin, kObjectEnd, kArrayBegin,
                                           kArrayEnd,    kColon,     kComma};
    runner_.spend(1);
    next_ += std::strspn(next_, " \t\n\r");
    token_begin_ = next_;
    if (const size_t sign = kSigns.find(*next_); sign != std::string_view::npos) {
      ++next_;
      token_ = kSignTokens[sign];
    } else if (*next_ == '\0') {
      token_ = kEnd;
    } else if (take("\"")) {
      token_ = read_string();
      token_begin_ = token_ == kString ? token_begin_ : next_;
    } else if (take("true") || take("false")) {
      lua_pushboolean(lua_, *token_begin_ == 't' ? 1 : 0);
      token_ = kBoolean;
    } else if (take("null")) {
      lua_pushlightuserdata(lua_, nullptr);
      token_ = kNull;
    } else {
      token_ = read_number();
    }
  }

  bool take(std::string_view word) {
    const bool matches = std::strncmp(next_, word.data(), word.size()) == 0;
    next_ += matches ? word.size() : 0;
    return matches;
  }

  const char* read_number() {
    const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
    const char* const digits = *next_ == '-' ? next_ + 1 : next_;
    const bool starts_as_json = *next_ == '-' || is_digit(*next_);
    const bool is_extension =
        *next_ == '+' || ::strncasecmp(digits, "inf", 3) == 0 ||
        ::strncasecmp(digits, "nan", 3) == 0 ||
        (digits[0] == '0' && (is_digit(digits[1]) || digits[1] == 'x' || digits[1] == 'X'));
    if (is_extension ? settings_.decode_invalid_numbers == JsonSettings::kOff : !starts_as_json) {
      return starts_as_json ? "invalid number" : "invalid token";
    }
    char* end = nullptr;
    lua_pushnumber(lua_, std::strtod(next_, &end));
    return std::exchange(next_, end) == end ? "invalid number" : kNumber;
  }

  const char* read_string() {
    runner_.scratch().clear();
    while (true) {
      const std::string_view plain(next_, std::strcspn(next_, "\"\\"));
      next_ += plain.size();
      if (*next_ == '\0') {
        return "unexpected end of string";
      }
      if (runner_.scratch().empty() && take("\"")) {
        lua_pushlstring(lua_, plain.data(), plain.size());
        return kString;
      }
      runner_.append(plain);
      if (take("\"")) {
        runner_.push_scratch(lua_);
        return kString;
      }
      if (const size_t known = kEscapeLetters.find(next_[1]); known != std::string_view::npos) {
        runner_.append(kEscapedCharacters.substr(known, 1));
        next_ += 2;
      } else if (next_[1] != 'u') {
        return "invalid escape code";
      } else if (!read_code_point()) {
        return "invalid unicode escape code";
      }
    }
  }

  static constexpr size_t kUnitBytes = 6;  // The length of \uXXXX.

  static std::optional<uint32_t> code_unit_at(const char* text) {
    uint32_t unit = 0;
    const bool is_valid =
        ::strnlen(text, kUnitBytes) == kUnitBytes && text[0] == '\\' && text[1] == 'u' &&
        std::from_chars(text + 2, text + kUnitBytes, unit, 16).ptr == text + kUnitBytes;
    return is_valid ? std::optional(unit) : std::nullopt;
  }

  /// Appends an escaped UTF-16 code unit or surrogate pair as UTF-8.
  bool read_code_point() {
    const auto is_low = [](uint32_t unit) { return unit >= 0xdc00 && unit < 0xe000; };
    uint32_t point = code_unit_at(next_).value_or(0xdc00);
    if (is_low(point)) {
      return false;
    }
    if (point >= 0xd800 && point < 0xdc00) {
      const uint32_t low = code_unit_at(next_ + kUnitBytes).value_or(0);
      if (!is_low(low)) {
        return false;
      }
      point = 0x10000 + ((point - 0xd800) << 10) + (low - 0xdc00);
      next_ += kUnitBytes;
    }
    next_ += kUnitBytes;
    constexpr uint8_t kLeadingBits[] = {0, 0xc0, 0xe0, 0xf0};
    const size_t last = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
    char bytes[4];
    for (size_t i = last; i > 0; --i, point >>= 6) {
      bytes[i] = static_cast<char>(0x80 | (point & 0x3f));
    }
    bytes[0] = static_cast<char>(kLeadingBits[last] | point);
    runner_.append({bytes, last + 1});
    return true;
  }

  lua_State* lua_;
  ScriptRunner& runner_;
  const JsonSettings& settings_;
  const char* text_;
  const char* next_;
  const char* token_ = kEnd;
  const char* token_begin_ = nullptr;
};

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  ScriptRunner& runner = ScriptRunner::of(lua);
  runner.scratch().clear();
  JsonEncoder(lua).encode(0);
  runner.push_scratch(lua);
  return 1;
}

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  size_t size = 0;
  const char* text = luaL_checklstring(lua, 1, &size);
  if (size >= 2 && (text[0] == '\0' || text[1] == '\0')) {
    return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonDecoder(lua, text).decode();
  return 1;
}

// Each setting function changes the settings whose arguments are not nil, and returns them all.

JsonSettings& settings_with_arguments(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
  return settings_of(lua);
}

void change_number(lua_State* lua, int index, int* setting, int lowest, int highest) {
  if (!lua_isnil(lua, index)) {
    const int number = luaL_checkint(lua, index);
    if (number < lowest || number > highest) {
      luaL_argerror(lua, 1,
                    lua_pushfstring(lua, "expected integer between %d and %d", lowest, highest));
    }
    *setting = number;
  }
  lua_pushinteger(lua, *setting);
}

void change_switch(lua_State* lua, int index, int* setting, bool allows_null = false) {
  const char* const names[] = {"off", "on", allows_null ? "null" : nullptr, nullptr};
  if (!lua_isnil(lua, index)) {
    *setting = lua_isboolean(lua, index) ? lua_toboolean(lua, index)
                                         : luaL_checkoption(lua, index, nullptr, names);
  }
  *setting == JsonSettings::kNull ? lua_pushstring(lua, "null") : lua_pushboolean(lua, *setting);
}

template <int JsonSettings::*kSetting, int kHighest>
int number_setting(lua_State* lua) {
  change_number(lua, 1, &(settings_with_arguments(lua, 1).*kSetting), 1, kHighest);
  return 1;
}

template <int JsonSettings::*kSetting, bool kAllowsNull = false>
int switch_setting(lua_State* lua) {
  change_switch(lua, 1, &(settings_with_arguments(lua, 1).*kSetting), kAllowsNull);
  return 1;
}

int sparse_array_settings(lua_State* lua) {
  JsonSettings& settings = settings_with_arguments(lua, 3);
  change_switch(lua, 1, &settings.sparse_convert);
  change_number(lua, 2, &settings.sparse_ratio, 0, INT_MAX);
  change_number(lua, 3, &settings.sparse_safe, 0, INT_MAX);
  return 3;
}

int new_json_instance(lua_State* lua) {
  open_json(lua);
  return 1;
}

}  // namespace

JsonSettings* open_json(lua_State* lua) {
  constexpr int kPrecisionMax = JsonSettings().encode_number_precision;
  constexpr luaL_Reg kFunctions[] = {
      {"encode", encode_json},
      {"decode", decode_json},
      {"encode_sparse_array", sparse_array_settings},
      {"encode_max_depth", number_setting<&JsonSettings::encode_max_depth, INT_MAX>},
      {"decode_max_depth", number_setting<&JsonSettings::decode_max_depth, INT_MAX>},
      {"encode_number_precision",
       number_setting<&JsonSettings::encode_number_precision, kPrecisionMax>},
      {"encode_keep_buffer", switch_setting<&JsonSettings::encode_keep_buffer>},
      {"encode_invalid_numbers", switch_setting<&JsonSettings::encode_invalid_numbers, true>},
      {"decode_invalid_numbers", switch_setting<&JsonSettings::decode_invalid_numbers>},
      {"new", new_json_instance},
      {nullptr, nullptr}};
  lua_newtable(lua);
  auto* const settings = new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
  luaL_openlib(lua, nullptr, kFunctions, 1);  // The settings become each function's upvalue.
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_pushliteral(lua, "cjson");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "2.1.0");
  lua_setfield(lua, -2, "_VERSION");
  return settings;
}

}  // namespace kindred::scripting
