#include "server/storage/writes/large_writes.h"

#include <algorithm>
#include <set>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::storage {

namespace {

bool is_large(const GroupedWrite& write) {
  return (write.bytes() > kLargeRecordBytes || write.unencoded != nullptr) && !write.is_cancelled;
}

}  // namespace

bool LargeWrites::must_queue(const GroupedWrite& write) const {
  return is_large(write) || find(write.stored_key) != nullptr;
}

void LargeWrites::add(const GroupedWrite& write) {
  Entry& entry = entries_.emplace_back();
  entry.stored_key = write.stored_key;
  entry.write = write;
  entry.write.stored_key = entry.stored_key;
  entry.write.record.own();
  // The write may replace a paged collection; see StateStore::release_file().
  entry.write.durability = std::max(write.durability, Durability::kLogged);
  if (write.unencoded != nullptr) {
    entry.unencoded = *write.unencoded;
    entry.unencoded.state.own();
    entry.write.unencoded = &entry.unencoded;
  }
}

void LargeWrites::add(PendingRangeRead range) {
  entries_.emplace_back().range = std::move(range);
}

const GroupedWrite* LargeWrites::find(std::string_view stored_key) const {
  const auto found = std::find_if(
      entries_.rbegin(), entries_.rend(),
      [stored_key](const Entry& entry) { return !entry.range && entry.stored_key == stored_key; });
  return found == entries_.rend() ? nullptr : &found->write;
}

void LargeWrites::cancel_changes(std::string_view stored_key) {
  for (Entry& entry : entries_) {
    if (entry.range || entry.stored_key != stored_key || entry.is_submitted) {
      continue;
    }
    if (!entry.write.is_change()) {
      return;
    }
    entry.write.is_cancelled = true;
  }
}

std::vector<const GroupedWrite*> LargeWrites::advance(
    const std::function<bool(std::string_view)>& is_grouped, WriteGroup* group) {
  std::vector<const GroupedWrite*> large;
  std::set<std::string_view> waited_for;
  for (auto next = entries_.begin(); next != entries_.end();) {
    Entry& entry = *next;
    const bool is_next = entry.range
                             ? next == entries_.begin()
                             : !entry.is_submitted && !waited_for.contains(entry.stored_key);
    if (is_next && (entry.range || !is_large(entry.write))) {
      if (entry.range) {
        group->ranges.push_back(std::move(*entry.range));
      } else {
        group->add(entry.write);
      }
      next = entries_.erase(next);
      continue;
    }
    if (is_next && !is_grouped(entry.stored_key)) {
      entry.is_submitted = true;
      large.push_back(&entry.write);
    }
    waited_for.insert(entry.stored_key);
    ++next;
  }
  return large;
}

std::list<LargeWrites::Entry> LargeWrites::take(const GroupedWrite* write) {
  std::list<Entry> taken;
  const auto found =
      std::ranges::find_if(entries_, [write](const Entry& entry) { return &entry.write == write; });
  KINDRED_ASSERT(found != entries_.end() && found->is_submitted,
                 "A large write completes once, after it was submitted.");
  taken.splice(taken.begin(), entries_, found);
  return taken;
}

}  // namespace kindred::storage
