#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred::terminal {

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

}  // namespace kindred::terminal
