#pragma once

#include <iosfwd>
#include <string>
#include <variant>
#include <vector>

namespace kindred::bench {

using Cell = std::variant<std::string, double>;

/// The output of a command.
struct Table {
  std::vector<std::string> columns;
  std::vector<std::vector<Cell>> rows;
  std::string remark;  // An optional note that is printed below the rows.

  /// Returns a cell of a numeric column, which must exist.
  double number(std::size_t row, const std::string& column) const;
};

/// Prints the table with aligned columns.
void print_text(const Table& table, std::ostream& out);
/// Prints the table as a JSON array with one object per row.
void print_json(const Table& table, std::ostream& out);

}  // namespace kindred::bench
