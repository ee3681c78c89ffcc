#include "replication/membership/changes/key_edits.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {

namespace {

constexpr char kPhaseTaken[] =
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
    next->renew_all_epochs();
  }
  drop_needless_list(next);
}

void swap_databases(uint8_t one, uint8_t other, ClusterConfig* next) {
  list_databases(next);
  std::swap(next->databases[next->database_numbered(one)].number,
            next->databases[next->database_numbered(other)].number);
  // Leaders then return the requests that have not run, which name keys of the wrong database.
  next->log_groups.epoch = next->epoch;
  drop_needless_list(next);
}

void set_barrier(NodeId owner, ClusterConfig* next) {
  next->barrier = owner;
  next->renew_all_epochs();
}

Result<> DatabaseChange::check_reach(const ClusterConfig& config, const std::set<NodeId>& reached,
                                     bool is_applied) const {
  const auto is_missed = [&](NodeId node) { return !reached.contains(node); };
  const auto is_majority_missed = [&](std::span<const NodeId> nodes) {
    return std::ranges::count_if(nodes, is_missed) > std::ssize(nodes) / 2;
  };
  const DatabaseSet databases = swapped
                                    ? only_database(config.database_numbered(swapped->first)) |
                                          only_database(config.database_numbered(swapped->second))
                                    : flushed;
  const auto is_affected = [&](std::string_view pattern) {
    return has_database(databases, database_of(pattern));
  };
  const bool may_be_local =
      has_local_quorums || std::ranges::any_of(config.keyspaces, [&](const Keyspace& keyspace) {
        return keyspace.scope == QuorumScope::kLocal && is_affected(keyspace.pattern);
      });
  const auto sites = may_be_local ? datacenters_of(config.members) : std::vector<std::string>();
  const auto is_out_of_reach = [&](std::span<const NodeId> replicas) {
    const bool is_half_missed =
        !replicas.empty() && 2 * std::ranges::count_if(replicas, is_missed) >= std::ssize(replicas);
    return (is_applied ? is_majority_missed(replicas) : is_half_missed) ||
           std::ranges::any_of(sites, [&](const std::string& site) {
             return is_majority_missed(nodes_in(config, site, replicas));
           });
  };
  bool is_cut_off = false;
  for (uint32_t index = 0; index < config.ring.partition_count() && !is_cut_off; ++index) {
    const auto partition = static_cast<PartitionIndex>(index);
    const uint32_t layer = index / config.ring.slot_partitions();
    const Move* move = config.find_move(partition);
    is_cut_off = (layer == 0 || is_affected(config.layer_at(layer).pattern)) &&
                 (is_out_of_reach(config.ring.owners(partition)) ||
                  (move != nullptr && is_out_of_reach(move->new_replicas)));
  }
  if (!is_cut_off) {
    return {};
  }
  std::string names;
  for (const Member& member : config.members) {
    if (is_missed(member.id)) {
      names.append(names.empty() ? "" : " ").append(member.name);
    }
  }
  const std::string down = "the members that are down (" + names + ") ";
  return make_error(
      is_applied
          ? "NOQUORUM " + command() + " was applied, but " + down +
                "form a quorum for some keys and may serve their old values until they "
                "reconnect"
          : "NOREPLICAS " + command() + " was refused and nothing was applied, because " + down +
                "leave some keys without a quorum; start or reconnect these members, or "
                "remove them with RING REMOVE");
}

Result<> begin_key_migration(const Keyspaces& wanted, Colocations colocations, NodeId driver,
                             ClusterConfig* next) {
  if (next->key_migration.is_under_way()) {
    return make_error(kKeyMigrationUnderWay);
  }
  ClusterConfig trial = *next;
  trial.keyspaces = wanted;
  KINDRED_TRY(add_layers(&trial));
  next->key_migration = {KeyMigration::Phase::kClosing, next->epoch, driver, wanted};
  std::erase_if(colocations, [&](const Colocation& rule) {
    return std::ranges::any_of(wanted, [&](const Keyspace& keyspace) {
      return keyspace.together && is_within(rule.pattern, keyspace.pattern);
    });
  });
  next->other_colocations = std::move(colocations);
  return {};
}

Result<> abort_key_migration(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kClosing, since_epoch)) {
    return make_error(kPhaseTaken);
  }
  next->key_migration = {};
  next->other_colocations.clear();
  return {};
}

Result<> begin_migrating_keys(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kClosing, since_epoch)) {
    return make_error(kPhaseTaken);
  }
  next->key_migration.phase = KeyMigration::Phase::kMigrating;
  std::swap(next->keyspaces, next->key_migration.other);
  std::swap(next->colocations, next->other_colocations);
  next->renew_all_epochs();
  return {};
}

Result<> end_key_migration(uint64_t since_epoch, ClusterConfig* next) {
  if (!is_at(next->key_migration, KeyMigration::Phase::kMigrating, since_epoch)) {
    return make_error(kPhaseTaken);
  }
  next->key_migration = {};
  ++next->key_migrations;
  list_databases(next);
  ++next->flush_stamp;
  next->renew_all_epochs();
  return {};
}

}  // namespace kindred::membership
