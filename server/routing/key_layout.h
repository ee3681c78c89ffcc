#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/keyspace/key_groups.h"
#include "replication/membership/cluster.h"

namespace kindred {

/// Where the keys that clients name lie, by one cluster document. Databases are given by their
/// numbers, below kDatabases.
class KeyLayout {
 public:
  KeyLayout() : KeyLayout(ClusterDocument{}, KeyPartitions()) {}
  explicit KeyLayout(const ClusterDocument& cluster) : KeyLayout(cluster, cluster.partitions()) {}
  KeyLayout(const ClusterDocument& cluster, KeyPartitions partitions);

  const KeyPartitions& partitions() const { return partitions_; }
  DatabaseId id_of(uint8_t database) const { return ids_[database]; }
  /// Tells apart layouts that number the databases differently, or of which only one migrates keys.
  uint64_t digest() const {
    uint64_t order = 0;
    for (const DatabaseId id : ids_) {
      order = order * kDatabases + id;
    }
    return order ^
           (moving_ != 0 ? 1 : 0);  // the ids are a permutation, so this matches no other order
  }
  /// Whether the names of database 0 are their full keys, and no key is being moved.
  bool is_plain() const { return is_plain_; }
  /// Whether some of its keys lie at two places now.
  bool is_being_carried(uint8_t database) const { return has_database(carried_, id_of(database)); }

  /// The key as sessions handle it: its name, with the slot and partition where it lies. Views
  /// `name`.
  KeyRef client_key(uint8_t database, std::string_view name) const {
    KeyRef key = make_key(name, partitions_);
    if (database != 0 || !is_plain_ || has_key_prefix(name)) [[unlikely]] {
      place(database, &key);
    }
    return key;
  }
  [[nodiscard]] std::string full_key(DatabaseId id, std::string_view name) const;
  /// By Regrouping::other.
  [[nodiscard]] std::string other_key(DatabaseId id, std::string_view name) const;
  /// Whether a regrouping under way gives the key another place.
  [[nodiscard]] bool moves(DatabaseId id, std::string_view name) const;

 private:
  void place(uint8_t database, KeyRef* key) const;

  KeyPartitions partitions_;
  KeyGroups groups_;
  KeyGroups other_groups_;
  std::array<DatabaseId, kDatabases> ids_{};
  DatabaseSet moving_ = 0;
  DatabaseSet carried_ = 0;
  bool is_plain_ = true;
};

}  // namespace kindred
