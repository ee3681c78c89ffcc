#include "replication/core/copies.h"

#include <algorithm>
#include <string_view>
#include <tuple>

namespace kindred {

bool SweepTrack::is_ahead(const KeyRef& other) const {
  // Compare keys in the storage engine's order.
  return !has_begun || std::tuple(slot, hash, key.size(), std::string_view(key)) <
                           std::tuple(other.slot, other.hash, other.key.size(), other.key);
}

[[gnu::noinline]] bool SweepTrack::note_written(const KeyRef& other) {
  return is_ahead(other) && written.insert(other.hash).second;
}

void Copies::note_change(const KeyRef& key, const LiveMark& before, const LiveMark& after,
                         uint64_t now_ms) {
  Copy& copy = at(key.partition);
  const bool is_first = copy.sweep && copy.sweep->note_written(key);
  // If the sweep reset the count and has not reached this key, the old state was never counted and
  // must not be subtracted.
  const DatabaseId database = database_of(key.key);
  if (is_first && has_database(copy.sweep->counts_anew, database)) [[unlikely]] {
    copy.count.of(database).change(LiveMark(), after, now_ms);
  } else {
    copy.count.of(database).change(before, after, now_ms);
  }
  if (before.digest != after.digest) {
    copy.tree.change({key.slot, key.hash}, before.digest, after.digest);
  }
}

uint32_t Copies::count(CopyState state) const {
  return static_cast<uint32_t>(std::count_if(
      copies_.begin(), copies_.end(), [state](const Copy& copy) { return copy.state == state; }));
}

}  // namespace kindred
