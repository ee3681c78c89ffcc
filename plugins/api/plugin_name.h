// Validation of engine and resolver names.
#pragma once

#include <algorithm>
#include <string_view>

namespace kindred::plugins {

// Returns true if `name` is non-empty and contains only a-z, 0-9, '-' and '_'.
inline bool is_plugin_name(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  });
}

}  // namespace kindred::plugins
