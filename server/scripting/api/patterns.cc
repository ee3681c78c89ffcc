// Implements string.find(), match(), gmatch() and gsub() with Matcher. Source: section 5.4 of the
// Lua 5.1 manual.
#include <algorithm>
#include <cstring>
#include <lua.hpp>
#include <string_view>

#include "server/scripting/api/libraries.h"
#include "server/scripting/api/matcher.h"

namespace kindred::scripting {

namespace {

constexpr int kReplacementArgument = 3;

std::string_view string_argument(lua_State* lua, int index) {
  size_t size = 0;
  const char* bytes = luaL_checklstring(lua, index, &size);
  return {bytes, size};
}

/// The first three arguments of find() and match().
struct PatternSearch {
  explicit PatternSearch(lua_State* lua)
      : text(string_argument(lua, 1)), pattern(string_argument(lua, 2)) {
    const lua_Integer given = luaL_optinteger(lua, 3, 1);
    const lua_Integer size = std::ssize(text);
    from =
        static_cast<size_t>(std::clamp<lua_Integer>(given < 0 ? size + given : given - 1, 0, size));
  }
  bool run(Matcher& matcher) const {
    const size_t last = matcher.take_anchor() ? from : text.size();
    for (size_t at = from; at <= last; ++at) {
      if (matcher.match(at)) {
        return true;
      }
    }
    return false;
  }
  /// Pushes the one-based start and end positions of `part` within the text.
  int push_range(lua_State* lua, std::string_view part) const {
    lua_pushinteger(lua, part.data() - text.data() + 1);
    lua_pushinteger(lua, part.data() - text.data() + std::ssize(part));
    return 2;
  }

  std::string_view text;
  std::string_view pattern;
  size_t from = 0;
};

int push_no_match(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

int string_find(lua_State* lua) {
  const PatternSearch search(lua);
  const auto [text, pattern, from] = search;
  if (lua_toboolean(lua, 4) != 0 || std::strpbrk(pattern.data(), "$%(*+-.?[^") == nullptr) {
    const auto* found = static_cast<const char*>(
        ::memmem(text.data() + from, text.size() - from, pattern.data(), pattern.size()));
    return found == nullptr ? push_no_match(lua) : search.push_range(lua, {found, pattern.size()});
  }
  Matcher matcher(lua, text, pattern);
  if (!search.run(matcher)) {
    return push_no_match(lua);
  }
  const int pushed = search.push_range(lua, matcher.matched());
  return pushed + (matcher.capture_count() == 0 ? 0 : matcher.push_captures());
}

int string_match(lua_State* lua) {
  const PatternSearch search(lua);
  Matcher matcher(lua, search.text, search.pattern);
  return search.run(matcher) ? matcher.push_captures() : push_no_match(lua);
}

/// The iterator of gmatch(). Its upvalues are the text, the pattern and the next offset.
int next_match(lua_State* lua) {
  const std::string_view text = string_argument(lua, lua_upvalueindex(1));
  Matcher matcher(lua, text, string_argument(lua, lua_upvalueindex(2)));
  for (auto at = static_cast<size_t>(lua_tointeger(lua, lua_upvalueindex(3))); at <= text.size();
       ++at) {
    if (const Matcher::End end = matcher.match(at)) {
      lua_pushinteger(lua, static_cast<lua_Integer>(std::max(*end, at + 1)));
      lua_replace(lua, lua_upvalueindex(3));
      return matcher.push_captures();
    }
  }
  return 0;
}

int string_gmatch(lua_State* lua) {
  for (const int index : {1, 2}) {
    string_argument(lua, index);
  }
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

void add_text(luaL_Buffer* out, std::string_view text) {
  luaL_addlstring(out, text.data(), text.size());
}

/// Appends a replacement string, expanding `%0` to the match and `%1` to `%9` to its captures.
void add_by_template(luaL_Buffer* out, Matcher& matcher, std::string_view rest) {
  for (size_t escape = rest.find('%'); escape != std::string_view::npos; escape = rest.find('%')) {
    matcher.spend(escape + 1);
    add_text(out, rest.substr(0, escape));
    const char sign = escape + 1 < rest.size() ? rest[escape + 1] : '\0';
    rest.remove_prefix(std::min(escape + 2, rest.size()));
    if (sign >= '1' && sign <= '9') {
      matcher.push_capture(static_cast<size_t>(sign - '1'));
      luaL_addvalue(out);
    } else {
      add_text(out, sign == '0' ? matcher.matched() : std::string_view(&sign, 1));
    }
  }
  matcher.spend(rest.size());
  add_text(out, rest);
}

void add_replacement(lua_State* lua, luaL_Buffer* out, Matcher& matcher) {
  if (lua_isstring(lua, kReplacementArgument) != 0) {
    return add_by_template(out, matcher, string_argument(lua, kReplacementArgument));
  }
  if (lua_istable(lua, kReplacementArgument)) {
    matcher.push_capture(0);
    lua_gettable(lua, kReplacementArgument);
  } else {
    lua_pushvalue(lua, kReplacementArgument);
    lua_call(lua, matcher.push_captures(), 1);
  }
  if (lua_isstring(lua, -1) != 0) {
    return luaL_addvalue(out);
  }
  if (lua_toboolean(lua, -1) != 0) {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
  add_text(out, matcher.matched());
}

int string_gsub(lua_State* lua) {
  const std::string_view text = string_argument(lua, 1);
  Matcher matcher(lua, text, string_argument(lua, 2));
  const auto count_max = static_cast<int>(luaL_optinteger(lua, 4, std::ssize(text) + 1));
  if (lua_isstring(lua, kReplacementArgument) == 0 && !lua_istable(lua, kReplacementArgument) &&
      !lua_isfunction(lua, kReplacementArgument)) {
    return luaL_argerror(lua, kReplacementArgument, "string/function/table expected");
  }
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  const size_t last = matcher.take_anchor() ? 0 : text.size();
  size_t done = 0;  // How much of the text has been processed.
  int count = 0;
  for (size_t at = 0; at <= last && count < count_max; at = std::max(done, at + 1)) {
    if (const Matcher::End end = matcher.match(at)) {
      add_text(&out, text.substr(done, at - done));
      add_replacement(lua, &out, matcher);
      done = *end;
      ++count;
    }
  }
  add_text(&out, text.substr(done));
  luaL_pushresult(&out);
  lua_pushinteger(lua, count);
  return 2;
}

}  // namespace

void replace_patterns(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"find", string_find},     {"match", string_match},
                                     {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                     {"gsub", string_gsub},     {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace kindred::scripting
