#include "replication/core/expiry/field_expiry_queue.h"

#include <algorithm>
#include <iterator>

namespace kindred::core {

namespace {

size_t queue_entry_bytes(const KeyRef& key) {
  constexpr size_t kOverheadBytes = 192;
  return kOverheadBytes + key.key.size();
}

}  // namespace

void FieldExpiryQueue::change(const KeyRef& key, uint64_t field_expiry_ms, uint64_t now_ms) {
  if (field_expiry_ms != 0) {
    schedule(key, std::max(field_expiry_ms, now_ms) + kGraceMs);
  } else if (const auto found = by_hash_.find(key.hash); found != by_hash_.end()) {
    take(found->second);
  }
}

void FieldExpiryQueue::schedule(const KeyRef& key, uint64_t at_ms) {
  if (const auto found = by_hash_.find(key.hash); found != by_hash_.end()) {
    if (found->second->first.first <= at_ms) {
      return;
    }
    take(found->second);
  }
  by_hash_[key.hash] = keys_.try_emplace({at_ms, key.hash}, key).first;
  bytes_ += queue_entry_bytes(key);
  while (bytes_ > bytes_max_ && keys_.size() > 1) {
    const uint64_t last_ms = keys_.rbegin()->first.first;
    uint64_t& dropped_ms = dropped_[take(std::prev(keys_.end())).partition()];
    dropped_ms = earlier_expiry(dropped_ms, last_ms);
  }
}

KeyHolder FieldExpiryQueue::take(Keys::iterator entry) {
  KeyHolder key = std::move(keys_.extract(entry).mapped());
  by_hash_.erase(key.hash());
  bytes_ -= queue_entry_bytes(key.ref());
  return key;
}

std::optional<KeyHolder> FieldExpiryQueue::take_due(uint64_t now_ms) {
  if (!has_due(now_ms)) {
    return std::nullopt;
  }
  return take(keys_.begin());
}

std::vector<uint16_t> FieldExpiryQueue::take_incomplete(uint64_t now_ms) {
  // A key that is due displaces those that are not, so it also finds room in a full queue.
  const bool is_behind = has_due(now_ms);
  std::vector<uint16_t> partitions;
  std::erase_if(dropped_, [&](const auto& dropped) {
    const bool has_room = bytes_ <= bytes_max_ / 2 || (dropped.second <= now_ms && !is_behind);
    if (has_room) {
      partitions.push_back(dropped.first);
    }
    return has_room;
  });
  return partitions;
}

}  // namespace kindred::core
