#include "server/terminal/table.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "server/terminal/text.h"

namespace kindred::terminal {

namespace {
constexpr size_t kColumnGap = 2;
constexpr size_t kNameWidthMin = 10;
}  // namespace

Table::Table(std::vector<Column> columns) : columns_(std::move(columns)), rows_(1) {
  for (const Column& column : columns_) {
    rows_.front().push_back(column.title);
  }
}

void Table::add(std::vector<std::string> cells) {
  rows_.push_back(std::move(cells));
}

std::vector<size_t> Table::fitted_widths(size_t width) const {
  std::vector<size_t> widths(columns_.size());
  for (const auto& row : rows_) {
    for (size_t i = 0; i < widths.size(); ++i) {
      widths[i] = std::max(widths[i], printed_width(row.at(i), width));
    }
  }
  while (widths.size() > 1 &&
         std::accumulate(widths.begin(), widths.end(), kColumnGap * (widths.size() - 1)) > width) {
    size_t* widest = nullptr;
    for (size_t i = 0; i < widths.size(); ++i) {
      if (columns_[i].kind == Kind::kName &&
          widths[i] > std::max(kNameWidthMin, columns_[i].title.size()) &&
          (widest == nullptr || widths[i] >= *widest)) {
        widest = &widths[i];
      }
    }
    if (widest != nullptr) {
      --*widest;
    } else {
      widths.pop_back();
    }
  }
  return widths;
}

std::string Table::text(size_t width) const {
  const std::vector<size_t> widths = fitted_widths(width);
  std::string lines;
  for (const auto& row : rows_) {
    for (size_t i = 0; i < widths.size(); ++i) {
      const std::string cell = printable(row[i], widths[i]);
      const std::string padding(widths[i] - printed_width(row[i], widths[i]), ' ');
      lines += columns_[i].kind == Kind::kNumber ? padding + cell : cell + padding;
      lines.append(kColumnGap, ' ');
    }
    lines.erase(lines.find_last_not_of(' ') + 1);
    lines += '\n';
  }
  return lines;
}

}  // namespace kindred::terminal
