#include "replication/core/local_replicas.h"

#include <algorithm>
#include <string_view>
#include <tuple>

namespace kindred {

bool SweepProgress::is_ahead(const KeyRef& other) const {
  // Compare keys in the storage engine's order.
  return !has_begun || std::tuple(slot, hash, key.size(), std::string_view(key)) <
                           std::tuple(other.slot, other.hash, other.key.size(), other.key);
}

bool SweepProgress::note_written(const KeyRef& other) {
  return is_ahead(other) && written.insert(other.hash).second;
}

void LocalReplicas::note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                                uint64_t now_ms) {
  LocalReplica& copy = at(key.partition);
  const bool is_first = copy.sweep && copy.sweep->note_written(key);
  // If the sweep reset the count and has not reached this key, the old state was never counted and
  // must not be subtracted.
  const DatabaseId database = database_of(key.key);
  if (is_first && has_database(copy.sweep->recounted_databases, database)) [[unlikely]] {
    copy.count.of(database).change(KeyStats(), after, now_ms);
  } else {
    copy.count.of(database).change(before, after, now_ms);
  }
  if (before.digest != after.digest) {
    copy.tree.change({key.slot, key.hash}, before.digest, after.digest);
  }
}

uint32_t LocalReplicas::count(ReplicaState state) const {
  return static_cast<uint32_t>(
      std::count_if(copies_.begin(), copies_.end(),
                    [state](const LocalReplica& copy) { return copy.state == state; }));
}

}  // namespace kindred
