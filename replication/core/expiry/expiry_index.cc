#include "replication/core/expiry/expiry_index.h"

#include <algorithm>
#include <iterator>

#include "replication/causal/field_ttl.h"

namespace kindred::core {

namespace {

/// The estimated memory use of an index entry, excluding its key.
constexpr size_t kEntryOverheadBytes = 112;
/// A key that reaches this replica this long after its expiry time causes no notification.
constexpr uint64_t kLateArrivalMs = 10'000;

uint64_t expiry_time_of(const KeyStats& stats) {
  return stats.live ? stats.expiry_time_ms : 0;
}

size_t queue_entry_bytes(const KeyRef& key) {
  constexpr size_t kOverheadBytes = 192;
  return kOverheadBytes + key.key.size();
}

}  // namespace

void ExpiryIndex::set_enabled(bool is_on) {
  *this = ExpiryIndex(bytes_max_);
  is_on_ = is_on;
}

void ExpiryIndex::change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                         uint64_t now_ms) {
  if (changed_) {
    changed_->insert(key.hash);
  }
  if (expiry_time_of(before) != 0 && expiry_time_of(before) != expiry_time_of(after)) {
    if (const auto at = keys_.find({expiry_time_of(before), key.hash}); at != keys_.end()) {
      Entry entry = take(at);
      // A deleted key is not reported as expired. It still existed when the deletion ran, even if
      // the deletion reaches this replica after the expiry time.
      if (after.live && (entry.expiry_time_ms <= now_ms || after.expiry_time_ms == kEndedKeyMs)) {
        replaced_.push_back(std::move(entry));
      }
    }
  }
  if (expiry_time_of(after) != 0 && expiry_time_of(after) + kLateArrivalMs > now_ms) {
    add(key, expiry_time_of(after));
  }
}

void ExpiryIndex::add_found(const KeyRef& key, uint64_t expiry_time_ms) {
  if (changed_ && !changed_->contains(key.hash)) {
    add(key, expiry_time_ms);
  }
}

void ExpiryIndex::add(const KeyRef& key, uint64_t expiry_time_ms) {
  const Moment moment(expiry_time_ms, key.hash);
  if ((horizon_ && moment >= *horizon_) || !keys_.try_emplace(moment, key.key).second) {
    return;
  }
  bytes_ += kEntryOverheadBytes + key.key.size();
  while (bytes_ > bytes_max_ && keys_.size() > 1) {
    horizon_ = keys_.rbegin()->first;
    take(std::prev(keys_.end()));
  }
}

ExpiryIndex::Entry ExpiryIndex::take(Keys::iterator at) {
  Entry entry{at->first.first, std::move(at->second)};
  bytes_ -= kEntryOverheadBytes + entry.key.size();
  keys_.erase(at);
  return entry;
}

void ExpiryIndex::drop(DatabaseSet databases) {
  for (auto next = keys_.begin(); next != keys_.end();) {
    if (const auto at = next++; has_database(databases, database_of(at->second))) {
      take(at);
    }
  }
}

std::vector<ExpiryIndex::Entry> ExpiryIndex::take_dead(uint64_t up_to_ms, size_t count_max) {
  std::vector<Entry> dead;
  while (dead.size() < count_max && !keys_.empty() && keys_.begin()->first.first <= up_to_ms) {
    dead.push_back(take(keys_.begin()));
  }
  return dead;
}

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
