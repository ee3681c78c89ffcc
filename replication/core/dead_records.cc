#include "replication/core/dead_records.h"

namespace kindred::core {

DeadRecords::DeadRecords(const membership::ClusterConfig& cluster)
    // If `databases` is empty, one flush timestamp applies to all keys. No key migration can have
    // left records behind, because a migration keeps that list non-empty until the next FLUSHALL.
    : are_all_alike_(cluster.databases.empty()),
      groups_(cluster.key_groups()),
      other_groups_(cluster.other_key_groups()) {
  for (unsigned id = 0; id < kDatabases; ++id) {
    stamps_[id] = cluster.database(static_cast<DatabaseId>(id)).flush_stamp;
  }
}

Stamp DeadRecords::of_key(const KeyRef& key) const {
  const DatabaseId database = database_of(key.key);
  const std::string_view name = key_name(key.key);
  const bool is_in_place = (groups_.empty() && !has_key_prefix(key.key)) ||
                           key.slot == groups_.slot_of(database, name) ||
                           key.slot == other_groups_.slot_of(database, name);
  return is_in_place ? stamps_[database] : kEverything;
}

DatabaseSet DeadRecords::changed_since(const DeadRecords& before) const {
  return groups_.differences(before.groups_) | groups_.differences(before.other_groups_) |
         flushed_since(before);
}

DatabaseSet DeadRecords::flushed_since(const DeadRecords& before) const {
  DatabaseSet changed;
  for (unsigned id = 0; id < kDatabases; ++id) {
    if (stamps_[id] != before.stamps_[id]) {
      changed.set(id);
    }
  }
  return changed;
}

}  // namespace kindred::core
