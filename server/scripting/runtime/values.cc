#include "server/scripting/runtime/values.h"

#include <algorithm>
#include <string>

#include "protocol/resp/reply_parser.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

// --- replies to values ---

/// Converts a trusted reply from this node. It owns no resources, because Lua errors unwind with
/// longjmp.
class ReplyPusher {
 public:
  ReplyPusher(lua_State* lua, std::string_view reply)
      : lua_(lua), runner_(ScriptRunner::of(lua)), rest_(reply) {}

  void push() {
    runner_.spend(1);
    luaL_checkstack(lua_, 6, "too many results");
    const bool is_resp3_null = rest_.starts_with('_');
    resp::ReplyElement element;
    if (resp::take_reply_element(&rest_, &element) != resp::ReplyStatus::kReply ||
        element.type == resp::ReplyType::kPush) {
      luaL_error(lua_, "the command returned an unknown RESP type");
    }
    switch (element.type) {
      case resp::ReplyType::kSimpleString:
        return push_field("ok", element.text);
      case resp::ReplyType::kError:
        return push_failure(element.text);
      case resp::ReplyType::kInteger:
        return lua_pushnumber(lua_, static_cast<lua_Number>(element.integer));
      case resp::ReplyType::kBulk:
        return push_bytes(element.text);
      case resp::ReplyType::kArray:
        return push_array(static_cast<int>(element.children));
      case resp::ReplyType::kMap:
        return push_table("map", element.children / 2, true);
      case resp::ReplyType::kSet:
        return push_table("set", element.children, false);
      case resp::ReplyType::kBoolean:
        return lua_pushboolean(lua_, static_cast<int>(element.integer));
      case resp::ReplyType::kBigNumber:
        return push_field("big_number", element.text);
      case resp::ReplyType::kDouble:
        return push_double(element.number);
      case resp::ReplyType::kVerbatim:
        return push_verbatim(element);
      default:  // The null of RESP3 becomes nil, and those of RESP2 become false.
        return is_resp3_null ? lua_pushnil(lua_) : lua_pushboolean(lua_, 0);
    }
  }

 private:
  void push_bytes(std::string_view bytes) { lua_pushlstring(lua_, bytes.data(), bytes.size()); }

  void push_field(const char* name, std::string_view text) {
    lua_createtable(lua_, 0, 1);
    push_bytes(text);
    lua_setfield(lua_, -2, name);
  }

  void push_failure(std::string_view line) {
    push_field("err", line);
    // Redis sets this field too, and scripts can see it.
    lua_pushboolean(lua_, 1);
    lua_setfield(lua_, -2, "ignore_error_stats_update");
  }

  void push_array(int size) {
    lua_createtable(lua_, size, 0);
    for (int i = 1; i <= size; ++i) {
      push();
      lua_rawseti(lua_, -2, i);
    }
  }

  void push_table(const char* kind, size_t size, bool has_values) {
    lua_createtable(lua_, 0, 1);
    lua_createtable(lua_, 0, static_cast<int>(size));
    for (size_t i = 0; i < size; ++i) {
      push();
      has_values ? push() : lua_pushboolean(lua_, 1);
      lua_settable(lua_, -3);
    }
    lua_setfield(lua_, -2, kind);
  }

  void push_double(double number) {
    lua_createtable(lua_, 0, 1);
    lua_pushnumber(lua_, number);
    lua_setfield(lua_, -2, "double");
  }

  void push_verbatim(const resp::ReplyElement& element) {
    lua_createtable(lua_, 0, 1);
    push_field("string", element.text);
    push_bytes(element.format);
    lua_setfield(lua_, -2, "format");
    lua_setfield(lua_, -2, "verbatim_string");
  }

  lua_State* lua_;
  ScriptRunner& runner_;
  std::string_view rest_;
};

// --- values to replies ---

/// If the table on top of the stack has a field of this name and type, pushes it and returns true.
bool has_field(lua_State* lua, const char* name, int type) {
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) {
    return true;
  }
  lua_pop(lua, 1);
  return false;
}

std::string_view bytes_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* bytes = lua_tolstring(lua, index, &size);
  return {bytes, size};
}

/// Replaces line breaks with spaces.
std::string one_line(std::string_view text) {
  std::string line(text);
  std::ranges::replace_if(
      line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return line;
}

class ValueWriter {
 public:
  ValueWriter(lua_State* lua, resp::RespVersion version, resp::ReplyWriter& reply)
      : lua_(lua), runner_(ScriptRunner::of(lua)), version_(version), reply_(reply) {}

  /// Pops and writes the top value. The output is limited, because a table that contains itself
  /// could expand without bound.
  bool write_all() {
    write();
    return !is_too_large_ && reply_.size() <= kReplyBytesMax;
  }

 private:
  static constexpr size_t kReplyValuesMax = size_t{4} << 20;
  static constexpr size_t kReplyBytesMax = size_t{256} << 20;

  void write() {
    const size_t bytes = lua_type(lua_, -1) == LUA_TSTRING ? lua_objlen(lua_, -1) : 0;
    runner_.spend(1 + bytes);
    is_too_large_ = is_too_large_ || ++values_ > kReplyValuesMax ||
                    reply_.size() + bytes > kReplyBytesMax ||
                    !runner_.has_room_for_result(reply_.size() + bytes);
    if (is_too_large_) {
      lua_pop(lua_, 1);
      return;
    }
    if (lua_checkstack(lua_, 6) == 0) {
      reply_.error("ERR reached lua stack limit");
      lua_pop(lua_, 1);
      return;
    }
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        reply_.bulk(bytes_at(lua_, -1));
        break;
      case LUA_TBOOLEAN:
        write_boolean(lua_toboolean(lua_, -1) != 0);
        break;
      case LUA_TNUMBER:
        reply_.integer(to_integer(lua_tonumber(lua_, -1)));
        break;
      case LUA_TTABLE:
        write_table();
        break;
      default:
        reply_.null();
    }
    lua_pop(lua_, 1);
  }

  void write_boolean(bool value) {
    if (version_ == resp::RespVersion::kResp3) {
      reply_.boolean(value);
    } else if (value) {
      reply_.integer(1);
    } else {
      reply_.null();
    }
  }

  /// Converts as x86 does, so an out-of-range number becomes INT64_MIN.
  static int64_t to_integer(lua_Number number) {
    constexpr lua_Number kEnd = 9223372036854775808.0;
    return number >= -kEnd && number < kEnd ? static_cast<int64_t>(number) : INT64_MIN;
  }

  /// As in Redis, an error or status text ends at its first NUL byte.
  void write_table() {
    if (has_field(lua_, "err", LUA_TSTRING)) {
      reply_.error(lua_tostring(lua_, -1));
    } else if (has_field(lua_, "ok", LUA_TSTRING)) {
      reply_.simple_string(one_line(lua_tostring(lua_, -1)));
    } else if (has_field(lua_, "double", LUA_TNUMBER)) {
      reply_.number(lua_tonumber(lua_, -1));
    } else if (has_field(lua_, "big_number", LUA_TSTRING)) {
      write_big_number();
    } else if (has_field(lua_, "verbatim_string", LUA_TTABLE)) {
      if (!write_verbatim()) {
        lua_pop(lua_, 1);
        write_array();
        return;
      }
    } else if (has_field(lua_, "map", LUA_TTABLE)) {
      write_keys(true);
    } else if (has_field(lua_, "set", LUA_TTABLE)) {
      write_keys(false);
    } else {
      write_array();
      return;
    }
    lua_pop(lua_, 1);
  }

  void write_big_number() {
    const std::string digits = one_line(bytes_at(lua_, -1));
    if (reply_.version() == resp::RespVersion::kResp3) {
      reply_.raw("(" + digits + "\r\n");
    } else {
      reply_.bulk(digits);
    }
  }

  bool write_verbatim() {
    if (!has_field(lua_, "format", LUA_TSTRING)) {
      return false;
    }
    char format[] = "   ";
    std::string_view(lua_tostring(lua_, -1)).copy(format, sizeof(format) - 1);
    lua_pop(lua_, 1);
    if (!has_field(lua_, "string", LUA_TSTRING)) {
      return false;
    }
    reply_.verbatim(format, bytes_at(lua_, -1));
    lua_pop(lua_, 1);
    return true;
  }

  /// Writes the table on top of the stack as a map, or only its keys as a set.
  void write_keys(bool with_values) {
    size_t size = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
      runner_.spend(1);
      ++size;
    }
    if (with_values) {
      reply_.map(size);
    } else {
      reply_.set(size);
    }
    lua_pushnil(lua_);
    for (; lua_next(lua_, -2) != 0; --size) {
      if (is_too_large_) {
        lua_pop(lua_, 2);  // Pops the key and the value that lua_next() pushed.
        return;
      }
      lua_pushvalue(lua_, -2);
      write();
      if (with_values) {
        write();
      } else {
        lua_pop(lua_, 1);
      }
    }
    // The garbage collector may have removed entries from a weak table since they were counted.
    for (size_t missing = with_values ? 2 * size : size; missing > 0; --missing) {
      reply_.null();
    }
  }

  void write_array() {
    int size = 0;
    for (lua_rawgeti(lua_, -1, 1); !lua_isnil(lua_, -1); lua_rawgeti(lua_, -1, size + 1)) {
      lua_pop(lua_, 1);
      runner_.spend(1);
      ++size;
    }
    lua_pop(lua_, 1);
    reply_.array(static_cast<size_t>(size));
    for (int i = 1; i <= size && !is_too_large_; ++i) {
      lua_rawgeti(lua_, -1, i);
      write();
    }
  }

  lua_State* lua_;
  ScriptRunner& runner_;
  resp::RespVersion version_;
  resp::ReplyWriter& reply_;
  size_t values_ = 0;
  bool is_too_large_ = false;
};

// --- errors ---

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

void push_reply(lua_State* lua, std::string_view reply) {
  ReplyPusher(lua, reply).push();
}

void push_error(lua_State* lua, std::string_view text) {
  while (!text.empty() && (text.back() == '\r' || text.back() == '\n')) {
    text.remove_suffix(1);
  }
  lua_createtable(lua, 0, 1);
  const bool has_code = text.starts_with('-') && text.find(' ') != std::string_view::npos;
  if (text.starts_with('-')) {
    text.remove_prefix(1);
  }
  lua_pushstring(lua, has_code ? "" : "ERR ");
  lua_pushlstring(lua, text.data(), text.size());
  lua_concat(lua, 2);
  lua_setfield(lua, -2, "err");
}

bool write_value(lua_State* lua, resp::RespVersion version, resp::ReplyWriter& reply) {
  return ValueWriter(lua, version, reply).write_all();
}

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
