#include "server/report/events.h"

#include <algorithm>
#include <map>

namespace kindred::report {

std::vector<ClusterEvent> merge_events(std::vector<ClusterEvent> logged) {
  constexpr uint64_t kSameEventMs = 5000;
  std::ranges::stable_sort(logged, {}, [](const ClusterEvent& one) { return one.message.time_ms; });
  std::vector<ClusterEvent> merged;
  std::map<std::string, size_t> latest;  // The index in `merged` of each text.
  for (ClusterEvent& event : logged) {
    const std::string& node = event.nodes.front();
    if (const auto found = latest.find(event.message.text); found != latest.end()) {
      auto& [message, nodes] = merged[found->second];
      if (event.message.time_ms - message.time_ms <= kSameEventMs &&
          !std::ranges::binary_search(nodes, node)) {
        nodes.insert(std::ranges::upper_bound(nodes, node), node);
        continue;
      }
    }
    latest[event.message.text] = merged.size();
    merged.push_back(std::move(event));
  }
  std::ranges::reverse(merged);
  return merged;
}

}  // namespace kindred::report
