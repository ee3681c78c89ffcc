// Text, tables and progress bars for the output of kindred-ctl.
#pragma once

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::terminal {

/// Returns whether the stream is a terminal that understands control sequences.
bool is_terminal(std::FILE* stream);
/// Returns the width of the terminal, or 80 if the stream is not one.
size_t columns_of(std::FILE* stream);

/// Makes arbitrary bytes safe to print. Backslashes, and all bytes that are not part of a visible
/// character in the process's locale, become \xNN. If the result would be wider than `width`
/// columns, "..." replaces its middle.
std::string printable(std::string_view bytes, size_t width = SIZE_MAX);
/// Returns the number of columns that printable(bytes, width) occupies.
size_t printed_width(std::string_view bytes, size_t width = SIZE_MAX);

/// Returns printable lines of at most `width` columns, each with a line break. The first begins
/// with `label`, and the others are indented to match. Words are never split, so that they can be
/// copied.
std::string wrapped(std::string_view label, std::string_view text, size_t width);

/// Returns text such as "2h05m", "3m20s" or "12s".
std::string format_duration(uint64_t seconds);
/// Returns text such as "512 B" or "1.5 GB", in powers of 1024.
std::string format_bytes(uint64_t bytes);
/// Returns text such as "9999", "12.3k" or "4.5M".
std::string format_count(uint64_t count);

/// Lays out rows in aligned columns. Cells may hold arbitrary bytes.
class Table {
 public:
  enum class Kind : uint8_t {
    kName,    // It is aligned left, and shortened if the table is too wide.
    kWord,    // It is aligned left, and never shortened.
    kNumber,  // It is aligned right, and never shortened.
  };
  struct Column {
    std::string title;
    Kind kind = Kind::kNumber;
  };

  explicit Table(std::vector<Column> columns);

  /// Adds a row, which must have one cell for each column.
  void add(std::vector<std::string> cells);
  bool empty() const { return rows_.size() == 1; }

  /// Returns printable lines of at most `width` columns. If shortening the names is not enough, the
  /// last columns are left out.
  std::string text(size_t width) const;

 private:
  std::vector<size_t> fitted_widths(size_t width) const;

  std::vector<Column> columns_;
  std::vector<std::vector<std::string>> rows_;  // The first row holds the titles.
};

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
