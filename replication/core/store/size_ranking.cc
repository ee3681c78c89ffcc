#include "replication/core/store/size_ranking.h"

#include <algorithm>

#include "replication/keyspace/full_key.h"

namespace kindred::core {

void SizeRanking::update(const KeyRef& key, const KeyStats& stats, uint64_t now_ms) {
  const bool is_expired = stats.expiry_time_ms != 0 && stats.expiry_time_ms <= now_ms;
  const bool is_large = stats.live && !is_expired && stats.size.bytes >= kBytesMin;
  if (const auto known = entries_.find(key.hash); known != entries_.end()) {
    auto position = by_size_.extract({known->second.size.bytes, key.hash});
    if (is_large) {
      known->second.size = stats.size;
      known->second.expiry_time_ms = stats.expiry_time_ms;
      position.value().first = stats.size.bytes;
      by_size_.insert(std::move(position));
    } else {
      entries_.erase(known);
    }
  } else if (is_large && make_room(stats.size.bytes)) {
    add(key, stats);
  }
}

void SizeRanking::add(const KeyRef& key, const KeyStats& stats) {
  const size_t name_length = key_name(key.key).size();
  const size_t prefix_length = key.key.size() - name_length;
  entries_[key.hash] = {std::string(key.key.substr(0, prefix_length + kNameBytesMax)), name_length,
                        key.slot, stats.size, stats.expiry_time_ms};
  by_size_.emplace(stats.size.bytes, key.hash);
}

bool SizeRanking::make_room(uint64_t bytes) {
  if (entries_.size() < kKeysMax) {
    return true;
  }
  const auto [smallest_bytes, smallest_hash] = *by_size_.begin();
  left_out_bytes_ = std::max(left_out_bytes_, std::min(bytes, smallest_bytes));
  if (bytes <= smallest_bytes) {
    return false;
  }
  entries_.erase(smallest_hash);
  by_size_.erase(by_size_.begin());
  return true;
}

void SizeRanking::drop_if(const std::function<bool(const Entry&)>& is_dropped) {
  std::erase_if(entries_, [&](const auto& ranked) { return is_dropped(ranked.second); });
  std::erase_if(by_size_, [&](const auto& ranked) { return !entries_.contains(ranked.second); });
}

void SizeRanking::drop_databases(DatabaseSet databases) {
  drop_if([&](const Entry& entry) { return has_database(databases, database_of(entry.key)); });
}

void SizeRanking::drop_expired(uint64_t now_ms) {
  drop_if([&](const Entry& entry) {
    return entry.expiry_time_ms != 0 && entry.expiry_time_ms <= now_ms;
  });
}

bool SizeRanking::may_lack_keys(size_t count) const {
  const auto certain = std::distance(by_size_.lower_bound({left_out_bytes_, 0}), by_size_.end());
  return left_out_bytes_ != 0 && static_cast<size_t>(certain) < count;
}

}  // namespace kindred::core
