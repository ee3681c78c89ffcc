#include "replication/membership/changes/group_plan.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>
#include <utility>

namespace kindred::membership {

namespace {

using Partitions = std::vector<uint16_t>;

/// What the partitions of one group have in common.
struct Placement {
  uint32_t layer = 0;
  uint32_t lane = 0;
  std::set<NodeId> replicas;
  std::optional<MovePhase> phase = {};
  std::set<NodeId> new_replicas = {};
  friend auto operator<=>(const Placement&, const Placement&) = default;
};

Placement placement_of(const ClusterConfig& config, PartitionIndex partition) {
  const uint32_t per_layer = config.ring.slot_partitions();
  const auto owners = config.ring.owners(partition);
  Placement placement{partition / per_layer,
                      partition % per_layer % config.log_groups.per_replica_set,
                      {owners.begin(), owners.end()}};
  if (const Move* move = config.find_move(partition); move != nullptr) {
    placement.phase = move->phase;
    placement.new_replicas.insert(move->new_replicas.begin(), move->new_replicas.end());
  }
  return placement;
}

/// Lists the partitions by placement, and then by their current group.
std::map<Placement, std::map<uint16_t, Partitions>> classify(const ClusterConfig& config) {
  std::map<Placement, std::map<uint16_t, Partitions>> classes;
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    classes[placement_of(config, partition)][config.log_groups.group_of(partition)].push_back(
        static_cast<uint16_t>(partition));
  }
  return classes;
}

void list_partitions(ClusterConfig* config) {
  auto& entries = config->log_groups.entries;
  while (entries.size() < config->ring.partition_count()) {
    entries.push_back({static_cast<uint16_t>(entries.size())});
  }
}

/// Moves partitions from the group `from`, as it was in `before`, to the group `to`.
void transfer(const LogGroups& before, uint16_t from, uint16_t to, const Partitions& partitions,
              ClusterConfig* config) {
  LogGroups& groups = config->log_groups;
  LogGroups::Entry& target = groups.entries[to];

  // The transfer to `from` may still be in progress, so its sources can have these keys too.
  target.sources.insert(target.sources.end(), before.log(from).sources.begin(),
                        before.log(from).sources.end());
  target.sources.push_back(from);
  std::erase(target.sources, to);
  for (const uint16_t partition : partitions) {
    groups.entries[partition].group = to;
  }
  // All leaders must agree on which logs exist, because transactions name them.
  if (std::exchange(groups.epoch, config->epoch) != config->epoch) {
    config->renew_all_epochs();
  }
}

/// If any partition of a group has a new epoch, gives it to all of them.
void share_epochs(ClusterConfig* config) {
  std::set<uint16_t> changed;
  for (PartitionIndex partition = 0; partition < config->epochs.size(); ++partition) {
    if (config->epochs[partition] == config->epoch) {
      changed.insert(config->log_groups.group_of(partition));
    }
  }
  for (PartitionIndex partition = 0; partition < config->epochs.size(); ++partition) {
    if (changed.contains(config->log_groups.group_of(partition))) {
      config->epochs[partition] = config->epoch;
    }
  }
}

/// A forced removal of all replicas gives partitions unrelated new ones. Their data and logs are
/// lost, so there is nothing to wait for.
void drop_lost_sources(ClusterConfig* config) {
  auto& entries = config->log_groups.entries;
  for (PartitionIndex group = 0; group < entries.size(); ++group) {
    const auto is_elsewhere = [&](uint16_t source) {
      return !std::ranges::is_permutation(config->ring.owners(source), config->ring.owners(group));
    };
    if (std::erase_if(entries[group].sources, is_elsewhere) != 0) {
      config->epochs[group] = config->epoch;
    }
  }
}

}  // namespace

void form_groups(uint32_t per_replica_set, ClusterConfig* config) {
  config->log_groups = {.per_replica_set = per_replica_set, .lanes = per_replica_set};
  list_partitions(config);
  for (const auto& [placement, groups] : classify(*config)) {
    for (const auto& [partition, alone] : groups) {
      config->log_groups.entries[partition].group = groups.begin()->first;
    }
  }
}

void split_groups(ClusterConfig* config) {
  const LogGroups before = config->log_groups;
  const std::set<uint16_t> sources = before.sources();
  for (const auto& [placement, groups] : classify(*config)) {
    for (const auto& [group, partitions] : groups) {
      if (!std::ranges::binary_search(partitions, group)) {
        const uint16_t to = partitions.front();
        if (!sources.contains(to)) {
          config->log_groups.entries[to] = {.since = config->epoch};
        }
        transfer(before, group, to, partitions, config);
      }
    }
  }
  drop_lost_sources(config);
  share_epochs(config);
  LogGroups& groups = config->log_groups;
  groups.lanes = groups.has_transfers() ? std::gcd(groups.lanes, groups.per_replica_set)
                                        : groups.per_replica_set;
}

bool has_groups_to_merge(const ClusterConfig& config) {
  return config.moves.empty() && !config.log_groups.has_transfers() &&
         std::ranges::any_of(classify(config),
                             [](const auto& one) { return one.second.size() > 1; });
}

void merge_groups(ClusterConfig* config) {
  if (!has_groups_to_merge(*config)) {
    return;
  }
  list_partitions(config);
  const LogGroups before = config->log_groups;
  const auto size_of = [](const auto& group) { return group.second.size(); };
  for (const auto& [placement, groups] : classify(*config)) {
    const uint16_t largest = std::ranges::max_element(groups, {}, size_of)->first;
    for (const auto& [group, partitions] : groups) {
      if (group != largest) {
        transfer(before, group, largest, partitions, config);
      }
    }
  }
}

bool finish_transfers(std::span<const ReleasedLog> released, ClusterConfig* config) {
  LogGroups& groups = config->log_groups;
  const std::set<uint16_t> sources = groups.sources();
  std::set<uint16_t> finished;
  for (const ReleasedLog& log : released) {
    if (log.grouping == groups.epoch && sources.contains(log.group)) {
      finished.insert(log.group);
    }
  }
  if (finished.empty()) {
    return false;
  }
  config->epochs.resize(groups.entries.size(), 1);
  for (PartitionIndex group = 0; group < groups.entries.size(); ++group) {
    LogGroups::Entry& entry = groups.entries[group];
    if (std::erase_if(entry.sources, [&](uint16_t one) { return finished.contains(one); }) != 0) {
      entry.adopted = config->epochs[group] = config->epoch;
    }
    if (entry.group != group && finished.contains(static_cast<uint16_t>(group))) {
      config->epochs[group] = config->epoch;  // Its replicas must agree that the log has ended.
    }
  }
  share_epochs(config);
  return true;
}

}  // namespace kindred::membership
