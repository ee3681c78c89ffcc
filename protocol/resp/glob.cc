#include "protocol/resp/glob.h"
#include "protocol/resp/ascii.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <utility>

namespace kindred::resp {

namespace {

unsigned char fold(char c, GlobCase letter_case) {
  return static_cast<unsigned char>(letter_case == GlobCase::kInsensitive ? ascii_lower(c) : c);
}

// Matches one byte against the class that opens at pattern[at]; moves `at` past the class.
bool match_class(std::string_view pattern, size_t& at, char c, GlobCase letter_case) {
  const unsigned char byte = fold(c, letter_case);
  ++at;
  const bool negated = at < pattern.size() && pattern[at] == '^';
  at += negated ? 1 : 0;
  bool found = false;
  while (at < pattern.size() && pattern[at] != ']') {
    if (pattern[at] == '\\' && at + 1 < pattern.size()) {
      ++at;
      found |= pattern[at] == c;
    } else if (at + 2 < pattern.size() && pattern[at + 1] == '-') {
      unsigned char low = fold(pattern[at], letter_case);
      unsigned char high = fold(pattern[at + 2], letter_case);
      if (low > high) {
        std::swap(low, high);
      }
      found |= low <= byte && byte <= high;
      at += 2;
    } else {
      found |= fold(pattern[at], letter_case) == byte;
    }
    ++at;
  }
  if (at < pattern.size()) {
    ++at;
  }
  return found != negated;
}

// Matches one byte against the element at pattern[at], which must not be '*', and advances `at`.
bool match_one(std::string_view pattern, size_t& at, char c, GlobCase letter_case) {
  switch (pattern[at]) {
    case '?':
      ++at;
      return true;
    case '[':
      return match_class(pattern, at, c, letter_case);
    case '\\':
      at += at + 1 < pattern.size() ? 1 : 0;
      [[fallthrough]];
    default:
      return fold(pattern[at++], letter_case) == fold(c, letter_case);
  }
}

// One attempt to match. The stars divide the pattern into parts of fixed length. The first and the
// last part are anchored, and each other part takes its leftmost occurrence.
struct GlobAttempt {
  bool run() {
    if (!match_part()) {
      return false;
    }
    while (at < pattern.size()) {
      const size_t star =
          std::exchange(at, std::min(pattern.find_first_not_of('*', at), pattern.size()));
      if (!spend(at - star) || !find_part()) {
        return false;
      }
    }
    return position == text.size();
  }

  bool spend(size_t more) { return (steps += more) <= steps_max; }
  bool is_in_part(size_t index) const { return index < pattern.size() && pattern[index] != '*'; }

  // Matches the part at `at` with the text at `position`, and advances both.
  bool match_part() {
    while (is_in_part(at)) {
      const size_t element = at;
      const bool matches =
          position < text.size() && match_one(pattern, at, text[position++], letter_case);
      if (!spend(at - element) || !matches) {
        return false;
      }
    }
    return true;
  }

  // Like match_part(), for a part that follows a star.
  bool find_part() {
    const size_t begin = at;
    size_t end = at;
    size_t length = 0;
    while (is_in_part(end)) {
      const size_t element = end;
      match_one(pattern, end, '\0', letter_case);
      if (!spend(end - element) || ++length > text.size() - position) {
        return false;
      }
    }
    if (end == pattern.size()) {
      position = text.size() - length;
      return match_part();
    }
    const std::string_view part = pattern.substr(begin, end - begin);
    if (letter_case == GlobCase::kSensitive && part.size() == length &&
        part.find('?') == std::string_view::npos) {
      at = end;
      return find_literal(part);
    }
    for (size_t start = position; start + length <= text.size() && steps <= steps_max; ++start) {
      at = begin;
      position = start;
      if (match_part()) {
        return true;
      }
    }
    return false;
  }

  // Unlike std::string_view::find(), memmem() takes linear time.
  bool find_literal(std::string_view part) {
    constexpr size_t kBytesPerStep = 4;
    const std::string_view rest = text.substr(position);
    const size_t affordable = std::min(steps_max - steps, rest.size()) * kBytesPerStep;
    const auto* found = static_cast<const char*>(
        ::memmem(rest.data(), std::min(rest.size(), affordable), part.data(), part.size()));
    const size_t passed =
        found != nullptr ? static_cast<size_t>(found - rest.data()) + part.size() : rest.size();
    position += passed;
    return spend((passed + kBytesPerStep - 1) / kBytesPerStep) && found != nullptr;
  }

  std::string_view pattern;
  std::string_view text;
  GlobCase letter_case;
  size_t steps_max;
  size_t steps = 0;
  size_t at = 0;        // The index in `pattern`.
  size_t position = 0;  // The index in `text`.
};

}  // namespace

bool glob_match(std::string_view pattern, std::string_view text, GlobCase letter_case) {
  return GlobAttempt{pattern, text, letter_case, SIZE_MAX}.run();
}

GlobMatch glob_match_within(std::string_view pattern, std::string_view text, GlobCase letter_case,
                            size_t steps_max, size_t* steps) {
  GlobAttempt attempt{pattern, text, letter_case, steps_max};
  const bool matches = attempt.run();
  *steps = attempt.steps;
  return attempt.steps > steps_max ? GlobMatch::kTooCostly
         : matches                 ? GlobMatch::kYes
                                   : GlobMatch::kNo;
}

GlobMatch GlobMatcher::match(std::string_view pattern, std::string_view text) {
  // Names of ordinary length get enough for any ordinary pattern, however many names there are.
  constexpr size_t kOrdinaryBytes = 256;
  constexpr size_t kStepsPerOrdinaryByte = 64;
  const size_t allowance =
      kStepsPerOrdinaryByte * std::min(text.size() + 1, kOrdinaryBytes) + 2 * text.size();
  size_t steps = 0;
  const GlobMatch match =
      glob_match_within(pattern, text, letter_case_, reserve_ + allowance, &steps);
  reserve_ -= std::min(reserve_, steps - std::min(steps, allowance));
  return match;
}

}  // namespace kindred::resp
