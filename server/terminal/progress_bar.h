#pragma once

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

#include "server/terminal/text.h"

namespace kindred::terminal {

/// Returns text such as "[####------]  40%", with `cells` characters between the brackets.
std::string bar_text(uint64_t percent, size_t cells);

/// Shows the progress of long work on stderr. A terminal gets one line that is redrawn and finally
/// erased. Any other stream gets at most one plain line a second.
class ProgressBar {
 public:
  ProgressBar() = default;
  ~ProgressBar() { erase(); }
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  /// Returns whether show() would print now.
  bool is_due() const { return std::chrono::steady_clock::now() >= due_; }
  /// `total` is 0 if the amount of work is unknown.
  void show(uint64_t done, uint64_t total, std::string_view text);
  /// Must be called before anything else is printed.
  void erase();

 private:
  const bool is_terminal_ = is_terminal(stderr);
  std::chrono::steady_clock::time_point due_;
  std::string shown_;
  size_t frame_ = 0;
};

}  // namespace kindred::terminal
