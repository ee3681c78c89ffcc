#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

/// Implements Lua 5.1 patterns (section 5.4.1 of the Lua manual). Even a short pattern can take
/// exponential time, so unlike Lua's own matcher this one yields to other clients and can be
/// killed. It must run inside a script. A malformed pattern raises a Lua error when matching
/// reaches the bad part.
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

}  // namespace kindred::scripting
