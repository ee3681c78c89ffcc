#include "replication/types/stream/stream_counts.h"

#include "replication/types/stream/stream_index.h"

namespace kindred::types {

StreamCounts::StreamCounts(const Stream& stream, const Collection* all)
    : stream_(stream), all_(all) {
  if (all != nullptr) {
    return;
  }
  for (const auto& [name, group] : stream.groups) {
    for (const PendingEntry& entry : group.pending) {
      ++owned_[{name, entry.consumer}];
    }
  }
}

uint64_t StreamCounts::groups() const {
  return all_ != nullptr ? StreamIndex(*all_).groups().count() : stream_.groups.size();
}

uint64_t StreamCounts::consumers(std::string_view group) const {
  return all_ != nullptr ? StreamIndex(*all_).consumers(group).count()
                         : stream_.groups.at(group).consumers.size();
}

uint64_t StreamCounts::pending(std::string_view group) const {
  return all_ != nullptr ? StreamIndex(*all_).owned(group).count
                         : stream_.groups.at(group).pending.size();
}

uint64_t StreamCounts::pending(std::string_view group, std::string_view consumer) const {
  if (all_ != nullptr) {
    return StreamIndex(*all_).owned(group, consumer).count;
  }
  const auto found = owned_.find({group, consumer});
  return found == owned_.end() ? 0 : found->second;
}

}  // namespace kindred::types
