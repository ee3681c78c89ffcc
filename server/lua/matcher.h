#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

struct lua_State;

namespace kindred {

/// Lua 5.1's patterns (its manual, section 5.4.1). Unlike Lua's own matcher it lets others have
/// their turn, and ends when its script is killed: a short pattern can take years. Only on a
/// running script's stack. A flaw of the pattern is a Lua error, raised when the match gets there.
class Matcher {
 public:
  /// An offset into the text; none: no match.
  using End = std::optional<size_t>;

  /// Both stay where they are meanwhile. As in Lua 5.1, a pattern ends at a zero byte.
  Matcher(lua_State* lua, std::string_view text, std::string_view pattern)
      : lua_(lua), text_(text), pattern_(pattern.substr(0, pattern.find('\0'))) {}

  /// Takes a `^` off the pattern's front, and tells whether one was there.
  bool take_anchor();
  /// Where a match ends that begins exactly at `begin`.
  End match(size_t begin);
  /// Counts work, in bytes that were looked at, and pauses the script where its turn is over.
  void spend(size_t bytes);

  // Of the last match:
  size_t capture_count() const { return count_; }
  std::string_view matched() const { return matched_; }
  /// From 0. Where the pattern has none, all that was matched counts as one.
  void push_capture(size_t index) const;
  /// Returns how many.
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
  End repeat(size_t at, std::string_view item, char how, std::string_view rest);
  End pass_special(size_t at, std::string_view* rest);
  End pass_balanced(size_t at, char opening, char closing);
  std::string_view take_item(std::string_view* rest) const;
  bool fits(size_t at, std::string_view item);
  void require(bool holds, const char* flaw) const;

  lua_State* lua_;
  std::string_view text_;
  std::string_view pattern_;
  std::string_view matched_;
  std::array<Capture, 32> captures_{};
  size_t count_ = 0;
  size_t spent_ = 0;
};

}  // namespace kindred
