#include "server/terminal/progress_bar.h"

#include <fmt/core.h>

#include <algorithm>

namespace kindred::terminal {

std::string bar_text(uint64_t percent, size_t cells) {
  const size_t filled = std::min<uint64_t>(percent, 100) * cells / 100;
  return fmt::format("[{:-<{}}] {:3}%", std::string(filled, '#'), cells, percent);
}

void ProgressBar::show(uint64_t done, uint64_t total, std::string_view text) {
  constexpr size_t kCells = 16;
  if (!is_due()) {
    return;
  }
  due_ = std::chrono::steady_clock::now() + std::chrono::milliseconds(is_terminal_ ? 100 : 1000);
  std::string line;
  if (total != 0) {
    const uint64_t percent = std::min(done, total) * 100 / total;
    line = is_terminal_ ? bar_text(percent, kCells) + " " : fmt::format("{:3}% ", percent);
  } else if (is_terminal_) {
    line = fmt::format("[{:-<{}}] ", std::string(frame_++ % (kCells - 2), '-') + "###", kCells);
  }
  line += printable(text, columns_of(stderr) - 1 - line.size());
  if (line != shown_) {
    std::fprintf(stderr, is_terminal_ ? "\r%s\033[K" : "%s\n", line.c_str());
    shown_ = line;
  }
}

void ProgressBar::erase() {
  if (is_terminal_ && !shown_.empty()) {
    std::fputs("\r\033[K", stderr);
    shown_.clear();
  }
}

}  // namespace kindred::terminal
