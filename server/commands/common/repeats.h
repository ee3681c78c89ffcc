#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace kindred::commands {

/// Finds the repeated names in a list, so that a command can read each key once.
class Repeats {
 public:
  /// Treats all names as distinct.
  Repeats() = default;
  explicit Repeats(std::span<const std::string_view> names);

  /// Returns the first position that has the same name as `position`.
  size_t first(size_t position) const {
    return entries_.empty() ? position : entries_[position].first;
  }
  bool is_repeat(size_t position) const { return first(position) != position; }
  /// Returns how often the name at `position` occurs in the list.
  size_t times(size_t position) const {
    return entries_.empty() ? 1 : entries_[first(position)].times;
  }

 private:
  struct Entry {
    uint32_t first = 0;
    uint32_t times = 0;
  };
  std::vector<Entry> entries_;
};

}  // namespace kindred::commands
