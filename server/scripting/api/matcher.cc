#include "server/scripting/api/matcher.h"

#include <algorithm>
#include <cctype>
#include <lua.hpp>

namespace kindred::scripting {

namespace {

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

}  // namespace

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

}  // namespace kindred::scripting
