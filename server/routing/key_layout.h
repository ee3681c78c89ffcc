#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/keyspace/key_groups.h"
#include "replication/membership/cluster.h"

namespace kindred {

/// Maps client key names to slots and partitions under one cluster configuration. A `database`
/// argument is the number used with SELECT, and must be below kDatabases.
class KeyLayout {
 public:
  KeyLayout() : KeyLayout(ClusterConfig{}, KeyPartitions()) {}
  explicit KeyLayout(const ClusterConfig& cluster) : KeyLayout(cluster, cluster.partitions()) {}
  KeyLayout(const ClusterConfig& cluster, KeyPartitions partitions);

  const KeyPartitions& partitions() const { return partitions_; }
  DatabaseId id_of(uint8_t database) const { return ids_[database]; }
  /// Returns a value that differs between two layouts if they number the databases differently or
  /// only one of them is migrating keys.
  uint64_t digest() const {
    uint64_t order = 0;
    for (const DatabaseId id : ids_) {
      order = order * kDatabases + id;
    }
    /// The IDs form a permutation, so flipping one bit cannot produce another valid order.
    return order ^ (moving_ != 0 ? 1 : 0);
  }
  /// Returns true if key names in database 0 need no translation and no migration is in progress.
  bool is_plain() const { return is_plain_; }
  /// Returns whether the database is being migrated, so that some keys exist in two locations.
  bool is_being_migrated(uint8_t database) const {
    return has_database(migrated_, id_of(database));
  }

  /// Returns the key in the form that sessions use: its name with its slot and partition. The
  /// result points into `name`.
  KeyRef client_key(uint8_t database, std::string_view name) const {
    KeyRef key = make_key(name, partitions_);
    if (database != 0 || !is_plain_ || has_key_prefix(name)) [[unlikely]] {
      place(database, &key);
    }
    return key;
  }
  [[nodiscard]] std::string full_key(DatabaseId id, std::string_view name) const;
  /// Returns the full key under the migration's other set of keyspaces (KeyMigration::other).
  [[nodiscard]] std::string other_key(DatabaseId id, std::string_view name) const;
  /// Returns whether the current migration changes the key's location.
  [[nodiscard]] bool moves(DatabaseId id, std::string_view name) const;

 private:
  void place(uint8_t database, KeyRef* key) const;

  KeyPartitions partitions_;
  KeyGroups groups_;
  KeyGroups other_groups_;
  std::array<DatabaseId, kDatabases> ids_{};
  DatabaseSet moving_ = 0;
  DatabaseSet migrated_ = 0;
  bool is_plain_ = true;
};

}  // namespace kindred
