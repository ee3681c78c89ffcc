#include "replication/core/expiry/expiry_index.h"

#include <iterator>

namespace kindred::core {

namespace {

/// The estimated memory use of an index entry, excluding its key.
constexpr size_t kEntryOverheadBytes = 112;
/// A key that reaches this replica this long after its expiry time causes no notification.
constexpr uint64_t kLateArrivalMs = 10'000;

uint64_t expiry_time_of(const KeyStats& stats) {
  return stats.live ? stats.expiry_time_ms : 0;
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
      if (entry.expiry_time_ms <= now_ms && after.live) {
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

}  // namespace kindred::core
