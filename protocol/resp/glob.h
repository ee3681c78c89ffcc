#pragma once

#include <string_view>

namespace kindred::resp {

enum class GlobCase { kSensitive, kInsensitive };

// Returns true if all of `text` matches a glob pattern, as in KEYS and SCAN MATCH. It supports *,
// ?, [abc], [a-z], [^abc] and backslash escapes. An unclosed class extends to the end of the
// pattern. The worst case is O(pattern size * text size).
// Source: https://redis.io/commands/keys/. Unlike Redis's matcher, "*" also matches empty text.
[[nodiscard]] bool glob_match(std::string_view pattern, std::string_view text,
                              GlobCase letter_case = GlobCase::kSensitive);

}  // namespace kindred::resp
