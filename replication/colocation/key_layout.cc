#include "replication/colocation/key_layout.h"

#include <utility>

namespace kindred::colocation {
namespace {

uint64_t digest_of_order(const std::array<DatabaseId, kDatabases>& ids) {
  constexpr uint64_t kFnvPrime = 0x100000001b3;
  uint64_t hash = 0;
  for (const DatabaseId id : ids) {
    hash = (hash ^ id) * kFnvPrime;
  }
  return hash;
}

}  // namespace

KeyLayout::KeyLayout(const KeyCodec& codec, const membership::ClusterConfig& cluster,
                     KeyPartitions partitions)
    : codec_(codec),
      partitions_(std::move(partitions)),
      groups_(cluster.key_groups()),
      other_groups_(cluster.other_key_groups()),
      moving_(groups_.differences(other_groups_)),
      migrated_(cluster.migrating_databases()),
      placement_(cluster.placement()) {
  for (const membership::LogGroups::Entry& entry : cluster.log_groups.entries) {
    log_groups_.push_back(entry.group);
  }
  for (unsigned index = 0; index < kDatabases; ++index) {
    const auto id = static_cast<DatabaseId>(index);
    ids_[cluster.database(id).number] = id;
  }
  const membership::KeyMigration& key_migration = cluster.key_migration;
  digest_ =
      digest_of_order(ids_) ^ (moving_.any() ? key_migration.since_epoch * 2 + 1 : placement_);
  is_plain_ =
      ids_[0] == 0 && !key_migration.is_under_way() && !has_database(groups_.differences({}), 0);
}

void KeyLayout::assign_slot(uint8_t database, KeyRef* key) const {
  const DatabaseId id = id_of(database);
  key->database = database;
  key->is_routed = true;
  key->slot = groups_.slot_of(id, key->key);
  // The slot alone determines the partition, unless a key pattern has its own replication factor
  // and therefore its own partitions. Only then is the key's stored name needed, to match it
  // against the patterns.
  const std::string full = partitions_.layers() > 1 ? full_key(id, key->key) : std::string();
  key->partition = static_cast<uint16_t>(partitions_.of(full, key->slot));
}

std::string KeyLayout::full_key(DatabaseId id, std::string_view name) const {
  return kindred::full_key(id, groups_.slot_of(id, name), name);
}

std::string KeyLayout::other_key(DatabaseId id, std::string_view name) const {
  return kindred::full_key(id, other_groups_.slot_of(id, name), name);
}

bool KeyLayout::moves(DatabaseId id, std::string_view name) const {
  return has_database(moving_, id) && groups_.slot_of(id, name) != other_groups_.slot_of(id, name);
}

}  // namespace kindred::colocation
