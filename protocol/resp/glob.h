#pragma once

#include <cstddef>
#include <string_view>

namespace kindred::resp {

enum class GlobCase { kSensitive, kInsensitive };

// Returns true if all of `text` matches a glob pattern, as in KEYS and SCAN MATCH. It supports *,
// ?, [abc], [a-z], [^abc] and backslash escapes. An unclosed class extends to the end of the
// pattern. The time is linear, except that a part between two stars that has ?, a class or an
// escape is tried at every position. Use a GlobMatcher for patterns from clients.
// Source: https://redis.io/commands/keys/. Unlike Redis's matcher, "*" also matches empty text.
[[nodiscard]] bool glob_match(std::string_view pattern, std::string_view text,
                              GlobCase letter_case = GlobCase::kSensitive);

enum class GlobMatch { kNo, kYes, kTooCostly };

// Like glob_match(), but gives up after `steps_max` steps, each of which compares about one byte.
// Stores the number of steps taken in `steps`.
[[nodiscard]] GlobMatch glob_match_within(std::string_view pattern, std::string_view text,
                                          GlobCase letter_case, size_t steps_max, size_t* steps);

inline constexpr std::string_view kGlobTooCostlyError =
    "ERR the pattern takes too long to match; use a shorter one, or fewer ? and [...] between two "
    "*";

// Matches one pattern against many texts in linear time. Each match gets an allowance in proportion
// to its text, and all share a reserve that lasts a few
// hundredths of a second.
class GlobMatcher {
 public:
  explicit GlobMatcher(GlobCase letter_case = GlobCase::kSensitive) : letter_case_(letter_case) {}

  // After kTooCostly, do not try the same pattern again.
  [[nodiscard]] GlobMatch match(std::string_view pattern, std::string_view text);

 private:
  GlobCase letter_case_;
  size_t reserve_ = size_t{1} << 24;  // In steps.
};

}  // namespace kindred::resp
