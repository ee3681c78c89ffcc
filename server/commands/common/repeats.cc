#include "server/commands/common/repeats.h"

#include <algorithm>
#include <numeric>

namespace kindred::commands {

Repeats::Repeats(std::span<const std::string_view> names) : entries_(names.size()) {
  std::vector<uint32_t> order(names.size());
  std::iota(order.begin(), order.end(), 0);
  std::stable_sort(order.begin(), order.end(),
                   [names](uint32_t a, uint32_t b) { return names[a] < names[b]; });
  uint32_t leader = order.empty() ? 0 : order.front();
  for (const uint32_t position : order) {
    leader = names[position] == names[leader] ? leader : position;
    entries_[position].first = leader;
    ++entries_[leader].times;
  }
}

}  // namespace kindred::commands
