#include "server/access/access_log.h"

#include <algorithm>
#include <utility>

namespace kindred::access {

void AccessLog::add(Entry entry, uint64_t now_ms) {
  for (std::string* text : {&entry.object, &entry.user}) {
    text->resize(std::min(text->size(), kTextBytesMax));
    text->shrink_to_fit();
  }
  entry.logged_at_ms = now_ms;
  const std::lock_guard lock(mutex_);
  const auto same = std::ranges::find_if(entries_, [&](const Entry& known) {
    return now_ms < known.logged_at_ms + kSameWithinMs && known.reason == entry.reason &&
           known.context == entry.context && known.object == entry.object &&
           known.user == entry.user;
  });
  if (same != entries_.end()) {
    entry.count += same->count;
    entry.id = same->id;
    entry.created_at_ms = same->created_at_ms;
    entries_.erase(same);
  } else {
    entry.id = next_id_++;
    entry.created_at_ms = now_ms;
  }
  entries_.push_front(std::move(entry));
  entries_.resize(std::min(entries_.size(), entries_max_));
}

std::vector<AccessLog::Entry> AccessLog::entries(size_t limit) const {
  const std::lock_guard lock(mutex_);
  const auto count = static_cast<std::ptrdiff_t>(std::min(limit, entries_.size()));
  return {entries_.begin(), std::next(entries_.begin(), count)};
}

void AccessLog::set_entries_max(size_t entries_max) {
  const std::lock_guard lock(mutex_);
  entries_max_ = entries_max;
  entries_.resize(std::min(entries_.size(), entries_max_));
}

void AccessLog::clear() {
  const std::lock_guard lock(mutex_);
  entries_.clear();
}

}  // namespace kindred::access
