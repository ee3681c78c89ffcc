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

inline constexpr std::string_view kGlobTooCostlyError =
    "ERR the pattern takes too long to match; use a shorter one, or fewer ? and [...] between two "
    "*";

// Matches one pattern against many texts, or many patterns against one text, in linear time. Each
// match gets an allowance in proportion to its own input, and all share a reserve that lasts a few
// hundredths of a second.
class GlobMatcher {
 public:
  enum class Many { kTexts, kPatterns };

  explicit GlobMatcher(Many many = Many::kTexts, GlobCase letter_case = GlobCase::kSensitive)
      : many_(many), letter_case_(letter_case) {}

  // After kTooCostly, do not try the same pattern again.
  [[nodiscard]] GlobMatch match(std::string_view pattern, std::string_view text);

 private:
  Many many_;
  GlobCase letter_case_;
  size_t reserve_ = size_t{1} << 24;  // In steps, each of which compares one byte.
};

}  // namespace kindred::resp
