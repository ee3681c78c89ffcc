#include "replication/membership/changes/key_edits.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {

namespace {

constexpr std::string_view kPhaseTaken =
    "ERR another node has already advanced the key migration; check the result with KEYSPACE LIST";

/// Gives every database an explicit entry in `next->databases`, so that it can be edited.
void list_databases(ClusterConfig* next) {
  std::vector<Database> listed(kDatabases);
  for (size_t id = 0; id < listed.size(); ++id) {
    listed[id] = next->database(static_cast<DatabaseId>(id));
  }
  next->databases = std::move(listed);
}

/// Clears `next->databases` if every database has its default index and flush timestamp, so that
/// equivalent configurations are encoded identically.
void drop_needless_list(ClusterConfig* next) {
  for (size_t id = 0; id < next->databases.size(); ++id) {
    if (next->databases[id] != Database{static_cast<uint8_t>(id), next->flush_stamp}) {
      return;
    }
  }
  next->databases.clear();
}

/// Gives all partitions a new epoch (version number). Replicas reject requests with an older epoch,
/// so a node that missed this configuration change cannot reach a quorum.
void renew_all_epochs(ClusterConfig* next) {
  next->epochs.assign(next->ring.partition_count(), next->epoch);
}

bool is_at(const KeyMigration& key_migration, KeyMigration::Phase phase, uint64_t since_epoch) {
  return key_migration.phase == phase && key_migration.since_epoch == since_epoch;
}

}  // namespace

void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterConfig* next) {
  list_databases(next);
  bool has_new_flush = false;
  for (size_t id = 0; id < next->databases.size(); ++id) {
    if (flushed[id] && next->databases[id].flush_stamp < stamp) {
      next->databases[id].flush_stamp = stamp;
      has_new_flush = true;
    }
  }
  if (has_new_flush) {
    next->flush_stamp = std::max(stamp, next->flush_stamp + 1);
    renew_all_epochs(next);
  }
  drop_needless_list(next);
}

std::string swap_databases(uint8_t one, uint8_t other, const ClusterConfig& seen,
                           ClusterConfig* next) {
  const DatabaseId first = seen.database_numbered(one);
  const DatabaseId second = seen.database_numbered(other);
  const std::pair numbers(next->database(first).number, next->database(second).number);
  if (numbers != std::pair(one, other) && numbers != std::pair(other, one)) {
    return "TRYAGAIN a concurrent SWAPDB changed one of these databases; check their contents "
           "before you retry";
  }
  list_databases(next);
  next->databases[first].number = other;
  next->databases[second].number = one;
  drop_needless_list(next);
  renew_all_epochs(next);
  return {};
}

std::string begin_key_migration(const Keyspaces& wanted, NodeId driver, ClusterConfig* next) {
  if (next->key_migration.is_under_way()) {
    return std::string(kKeyMigrationUnderWay);
  }
  ClusterConfig trial = *next;
  trial.keyspaces = wanted;
  std::string error = add_layers(&trial);
  if (error.empty()) {
    next->key_migration = {KeyMigration::Phase::kClosing, next->epoch, driver, wanted};
  }
  return error;
}

std::string abort_key_migration(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kClosing, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->key_migration = {};
  return {};
}

std::string begin_migrating_keys(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kClosing, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->key_migration.phase = KeyMigration::Phase::kMigrating;
  std::swap(next->keyspaces, next->key_migration.other);
  renew_all_epochs(next);
  return {};
}

std::string end_key_migration(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kMigrating, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->key_migration = {};
  list_databases(next);
  ++next->flush_stamp;
  renew_all_epochs(next);
  return {};
}

}  // namespace kindred::membership
