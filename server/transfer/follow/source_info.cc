#include "server/transfer/follow/source_info.h"

#include <cstdlib>
#include <sstream>

namespace kindred::transfer {

std::string info_field(std::string_view info, const std::string& name) {
  const std::string label = "\n" + name + ":";
  const size_t at = info.find(label);
  info.remove_prefix(at == std::string_view::npos ? info.size() : at + label.size());
  return std::string(info.substr(0, info.find('\r')));
}

StreamPosition position_in(std::string_view info) {
  return {info_field(info, "master_replid"),
          std::strtoull(info_field(info, "master_repl_offset").c_str(), nullptr, 10)};
}

std::set<uint64_t> databases_in(const std::string& info) {
  std::set<uint64_t> databases;
  std::istringstream lines(info);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("db") && line.find(":keys=") != std::string::npos) {
      databases.insert(std::strtoull(line.c_str() + 2, nullptr, 10));
    }
  }
  return databases;
}

SourceSlots::SourceSlots(std::string text) : text_(std::move(text)) {
  std::istringstream ranges(text_);
  for (size_t first = 0; ranges >> first;) {
    size_t last = first;
    if (ranges.get() == '-') {
      ranges >> last;
    }
    for (size_t slot = first; slot <= last && slot < kSlotCount; ++slot) {
      slots_.set(slot);
    }
  }
}

std::string SourceSlots::listed_in(const std::string& nodes) {
  constexpr std::string_view kLinkState = " connected ";  // The slots follow this column.
  std::istringstream lines(nodes);
  for (std::string line; std::getline(lines, line);) {
    const size_t at = line.find(kLinkState);
    if (line.find(" myself,") != std::string::npos && at != std::string::npos) {
      return line.substr(at + kLinkState.size());
    }
  }
  return "";
}

}  // namespace kindred::transfer
