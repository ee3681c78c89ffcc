#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "replication/keyspace/key_groups.h"
#include "replication/membership/cluster.h"
#include "replication/ports/key_codec.h"

namespace kindred::colocation {

/// Maps client key names to slots and partitions under one cluster configuration. A `database`
/// argument is the number used with SELECT.
class KeyLayout {
 public:
  explicit KeyLayout(const KeyCodec& codec)
      : KeyLayout(codec, membership::ClusterConfig{}, KeyPartitions()) {}
  KeyLayout(const KeyCodec& codec, const membership::ClusterConfig& cluster)
      : KeyLayout(codec, cluster, cluster.partitions()) {}
  KeyLayout(const KeyCodec& codec, const membership::ClusterConfig& cluster,
            KeyPartitions partitions);

  const KeyCodec& codec() const { return codec_; }
  /// Computes the slot, hash and partition of a stored name. The result points into `key`.
  KeyRef make_key(std::string_view key) const { return codec_.make_key(key, partitions_); }
  const KeyPartitions& partitions() const { return partitions_; }
  uint16_t log_group(uint16_t partition) const {
    return partition < log_groups_.size() ? log_groups_[partition] : partition;
  }
  DatabaseId id_of(uint8_t database) const { return ids_[database]; }
  /// Returns a fingerprint of the layout. It changes when SWAPDB renumbers the databases, and when
  /// a key migration starts or ends.
  uint64_t digest() const { return digest_; }
  /// See ClusterConfig::placement().
  uint64_t placement() const { return placement_; }
  /// Returns true if keys in database 0 are stored under their own names in their usual hash slots,
  /// and no key migration is in progress.
  bool is_plain() const { return is_plain_; }
  /// Returns whether the database is being migrated, so that some keys exist in two locations.
  bool is_being_migrated(uint8_t database) const {
    return has_database(migrated_, id_of(database));
  }

  /// Returns the key in the form that sessions use: its name with its slot and partition. The
  /// result points into `name`.
  KeyRef client_key(uint8_t database, std::string_view name) const {
    KeyRef key = make_key(name);
    if (database != 0 || !is_plain_ || has_key_prefix(name)) [[unlikely]] {
      assign_slot(database, &key);
    }
    return key;
  }
  [[nodiscard]] std::string full_key(DatabaseId id, std::string_view name) const;
  /// Returns the stored name of a key at its other location during a migration. That is its future
  /// location in the kClosing phase, and its former location afterwards.
  [[nodiscard]] std::string other_key(DatabaseId id, std::string_view name) const;
  /// Returns whether the current migration changes the key's location.
  [[nodiscard]] bool moves(DatabaseId id, std::string_view name) const;

 private:
  void assign_slot(uint8_t database, KeyRef* key) const;

  KeyCodec codec_;
  KeyPartitions partitions_;
  std::vector<uint16_t> log_groups_;  // Indexed by partition.
  KeyGroups groups_;
  KeyGroups other_groups_;
  std::array<DatabaseId, kDatabases> ids_{};
  DatabaseSet moving_;
  DatabaseSet migrated_;
  uint64_t digest_ = 0;
  uint64_t placement_ = 0;
  bool is_plain_ = true;
};

}  // namespace kindred::colocation
