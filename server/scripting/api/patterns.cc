// Implements string.find(), match(), gmatch() and gsub() with Matcher. Source: section 5.4 of the
// Lua 5.1 manual.
#include <algorithm>
#include <array>
#include <cctype>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <lua.hpp>
#include <optional>
#include <string_view>

#include "server/scripting/api/libraries.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

/// Implements Lua 5.1 patterns (section 5.4.1 of the Lua manual). Even a short pattern can take
/// exponential time. Lua's own matcher recurses without a limit, and compares back-references in
/// the C library, where a script cannot be suspended. This one must run inside a script. A
/// malformed pattern raises a Lua error when matching reaches the bad part.
class Matcher {
 public:
  /// The end offset of a match, or nullopt if there is no match.
  using End = std::optional<size_t>;

  /// `text` and `pattern` must outlive the matcher. As in Lua 5.1, a pattern ends at a NUL byte.
  Matcher(lua_State* lua, std::string_view text, std::string_view pattern)
      : lua_(lua),
        runner_(ScriptRunner::of(lua)),
        text_(text),
        pattern_(pattern.substr(0, pattern.find('\0'))) {}

  /// Removes a leading `^` from the pattern, and returns whether there was one.
  bool take_anchor();
  /// Matches the pattern at exactly `begin`, and returns the end of the match.
  End match(size_t begin);
  /// Records that matching has examined `bytes` more bytes, which may suspend the script.
  void spend(size_t bytes) { runner_.spend(bytes); }

  // The following methods describe the last match.
  size_t capture_count() const { return count_; }
  std::string_view matched() const { return matched_; }
  /// Pushes the capture with a zero-based index. If the pattern has no captures, index 0 is the
  /// whole match.
  void push_capture(size_t index) const;
  /// Pushes all captures and returns their number.
  int push_captures() const;

 private:
  struct Capture {
    enum class Kind : uint8_t { kOpen, kText, kPosition };
    Kind kind;
    size_t begin;
    size_t end;
  };

  End match_rest(size_t at, std::string_view rest);
  End open_capture(size_t at, std::string_view rest);
  End close_capture(size_t at, std::string_view rest);
  End repeat(size_t at, std::string_view item, char quantifier, std::string_view rest);
  End match_special(size_t at, std::string_view* rest);
  End match_balanced(size_t at, char opening, char closing);
  std::string_view take_item(std::string_view* rest) const;
  bool fits(size_t at, std::string_view item);
  void require(bool holds, const char* error) const;

  lua_State* lua_;
  ScriptRunner& runner_;
  std::string_view text_;
  std::string_view pattern_;
  std::string_view matched_;
  std::array<Capture, 32> captures_{};
  size_t count_ = 0;
  int depth_ = 0;  // The number of quantifiers that are being matched.
};

/// Returns whether `byte` is in the class `%letter`. An uppercase letter negates the class, and a
/// character that names no class matches itself.
bool is_in_class(unsigned char byte, unsigned char letter) {
  constexpr std::string_view kClassLetters = "acdlpsuwxz";
  constexpr int (*kTests[])(int) = {
      ::isalpha, ::iscntrl, ::isdigit, ::islower,  ::ispunct,
      ::isspace, ::isupper, ::isalnum, ::isxdigit, [](int c) { return c == 0 ? 1 : 0; }};
  const size_t position = kClassLetters.find(static_cast<char>(std::tolower(letter)));
  return position == std::string_view::npos
             ? byte == letter
             : (kTests[position](byte) != 0) == (std::islower(letter) != 0);
}

/// Returns whether `byte` is in the character set. `set` includes its brackets.
bool is_in_set(unsigned char byte, std::string_view set) {
  const bool is_negated = set[1] == '^';
  const auto at = [set](size_t i) { return static_cast<unsigned char>(set[i]); };
  bool is_listed = false;
  for (size_t i = is_negated ? 2 : 1; i + 1 < set.size() && !is_listed; ++i) {
    if (at(i) == '%') {
      is_listed = is_in_class(byte, at(++i));
    } else if (i + 3 < set.size() && at(i + 1) == '-') {
      is_listed = at(i) <= byte && byte <= at(i + 2);
      i += 2;
    } else {
      is_listed = at(i) == byte;
    }
  }
  return is_listed != is_negated;
}

bool has_one_of(std::string_view text, size_t at, std::string_view signs) {
  return at < text.size() && signs.find(text[at]) != std::string_view::npos;
}

void Matcher::require(bool holds, const char* error) const {
  if (!holds) {
    luaL_error(lua_, "%s", error);
  }
}

bool Matcher::take_anchor() {
  const bool is_anchored = pattern_.starts_with('^');
  pattern_.remove_prefix(is_anchored ? 1 : 0);
  return is_anchored;
}

Matcher::End Matcher::match(size_t begin) {
  spend(1);
  count_ = 0;
  const End end = match_rest(begin, pattern_);
  matched_ = text_.substr(begin, end.value_or(begin) - begin);
  return end;
}

/// Removes and returns the next single-character item: a literal, a dot, a class or a set.
std::string_view Matcher::take_item(std::string_view* rest) const {
  size_t last = 0;
  if (rest->front() == '%') {
    last = 1;
    require(last < rest->size(), "malformed pattern (ends with '%')");
  } else if (rest->front() == '[') {
    // The first character of a set may be a literal ']'.
    const size_t first = rest->starts_with("[^") ? 2 : 1;
    for (last = first; last < rest->size() && (last == first || (*rest)[last] != ']');) {
      last += (*rest)[last] == '%' ? 2 : 1;
    }
    require(last < rest->size(), "malformed pattern (missing ']')");
  }
  const std::string_view item = rest->substr(0, last + 1);
  rest->remove_prefix(item.size());
  return item;
}

bool Matcher::fits(size_t at, std::string_view item) {
  spend(item.size());
  if (at >= text_.size()) {
    return false;
  }
  if (item.size() == 1) {
    return item[0] == '.' || item[0] == text_[at];
  }
  return item[0] == '%' ? is_in_class(text_[at], item[1]) : is_in_set(text_[at], item);
}

Matcher::End Matcher::match_rest(size_t at, std::string_view rest) {
  End end = at;
  while (end && !rest.empty()) {
    if (rest[0] == '(' || rest[0] == ')') {
      return rest[0] == '(' ? open_capture(*end, rest.substr(1))
                            : close_capture(*end, rest.substr(1));
    }
    if (rest == "$") {
      return *end == text_.size() ? end : std::nullopt;
    }
    if (rest[0] == '%' && has_one_of(rest, 1, "bf0123456789")) {
      end = match_special(*end, &rest);
      continue;
    }
    const std::string_view item = take_item(&rest);
    if (has_one_of(rest, 0, "*+-?")) {
      constexpr int kDepthMax = 5000;  // Each quantifier recurses, and the stack must not overflow.
      require(++depth_ <= kDepthMax, "pattern too complex");
      end = repeat(*end, item, rest[0], rest.substr(1));
      --depth_;
      return end;
    }
    end = fits(*end, item) ? End(*end + 1) : std::nullopt;
  }
  return end;
}

/// Matches a repeated item. `-` is lazy, and the other quantifiers are greedy.
Matcher::End Matcher::repeat(size_t at, std::string_view item, char quantifier,
                             std::string_view rest) {
  spend(item.size());
  if (quantifier == '-') {
    End end = match_rest(at, rest);
    while (!end && fits(at, item)) {
      end = match_rest(++at, rest);
    }
    return end;
  }
  size_t times = 0;
  while ((quantifier != '?' || times == 0) && fits(at + times, item)) {
    ++times;
  }
  for (; times > 0; --times) {
    if (const End end = match_rest(at + times, rest)) {
      return end;
    }
  }
  return quantifier == '+' ? std::nullopt : match_rest(at, rest);
}

Matcher::End Matcher::open_capture(size_t at, std::string_view rest) {
  require(count_ < captures_.size(), "too many captures");
  const bool is_position = rest.starts_with(')');
  captures_[count_++] = {is_position ? Capture::Kind::kPosition : Capture::Kind::kOpen, at, at};
  const End end = match_rest(at, rest.substr(is_position ? 1 : 0));
  count_ -= end ? 0 : 1;
  return end;
}

Matcher::End Matcher::close_capture(size_t at, std::string_view rest) {
  size_t number = count_;
  while (number > 0 && captures_[number - 1].kind != Capture::Kind::kOpen) {
    --number;
  }
  require(number > 0, "invalid pattern capture");
  Capture& capture = captures_[number - 1];
  capture = {Capture::Kind::kText, capture.begin, at};
  const End end = match_rest(at, rest);
  capture.kind = end ? Capture::Kind::kText : Capture::Kind::kOpen;
  return end;
}

/// Matches `%bxy`, the frontier `%f[set]`, or a back-reference.
Matcher::End Matcher::match_special(size_t at, std::string_view* rest) {
  const char sign = (*rest)[1];
  rest->remove_prefix(2);
  if (sign == 'b') {
    require(rest->size() >= 2, "unbalanced pattern");
    const End end = match_balanced(at, (*rest)[0], (*rest)[1]);
    rest->remove_prefix(2);
    return end;
  }
  if (sign == 'f') {
    require(rest->starts_with('['), "missing '[' after '%f' in pattern");
    const std::string_view set = take_item(rest);
    spend(set.size());
    const bool is_frontier = !is_in_set(at > 0 ? text_[at - 1] : '\0', set) &&
                             is_in_set(at < text_.size() ? text_[at] : '\0', set);
    return is_frontier ? End(at) : std::nullopt;
  }
  const auto index = static_cast<size_t>(sign - '1');
  require(index < count_ && captures_[index].kind != Capture::Kind::kOpen, "invalid capture index");
  const Capture& capture = captures_[index];
  const std::string_view captured = text_.substr(capture.begin, capture.end - capture.begin);
  spend(1 + captured.size());
  const bool matches =
      capture.kind == Capture::Kind::kText && text_.substr(at).starts_with(captured);
  return matches ? End(at + captured.size()) : std::nullopt;
}

Matcher::End Matcher::match_balanced(size_t at, char opening, char closing) {
  spend(1);
  if (!text_.substr(at).starts_with(opening)) {
    return std::nullopt;
  }
  size_t depth = 1;
  for (++at; depth > 0 && at < text_.size(); ++at) {
    spend(1);
    depth = text_[at] == closing ? depth - 1 : depth + (text_[at] == opening ? 1 : 0);
  }
  return depth == 0 ? End(at) : std::nullopt;
}

void Matcher::push_capture(size_t index) const {
  if (index >= count_) {
    require(index == 0, "invalid capture index");
    return lua_pushlstring(lua_, matched_.data(), matched_.size());
  }
  const Capture& capture = captures_[index];
  require(capture.kind != Capture::Kind::kOpen, "unfinished capture");
  if (capture.kind == Capture::Kind::kPosition) {
    return lua_pushinteger(lua_, static_cast<lua_Integer>(capture.begin) + 1);
  }
  lua_pushlstring(lua_, text_.data() + capture.begin, capture.end - capture.begin);
}

int Matcher::push_captures() const {
  const size_t count = std::max<size_t>(count_, 1);
  luaL_checkstack(lua_, static_cast<int>(count), "too many captures");
  for (size_t index = 0; index < count; ++index) {
    push_capture(index);
  }
  return static_cast<int>(count);
}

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
