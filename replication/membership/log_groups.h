#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/ring/ring.h"

namespace kindred::membership {

/// Assigns each partition to a log group, whose partitions share one replicated log and one leader
/// (docs/design/leader.md). A group is named by the number of one of its partitions. All its
/// partitions have the same replicas, move and epoch, so that number also tells who stores the log.
struct LogGroups {
  /// The state of one partition, and of the log that bears its number.
  struct Entry {
    uint16_t group = 0;
    /// The epoch in which the log began. Stored records of earlier epochs belong to a former log.
    uint64_t since = 0;
    /// The logs that may still hold entries or transactions for this group's partitions, oldest
    /// first. The group uses no key until all of them have released its partitions.
    std::vector<uint16_t> sources = {};
    uint64_t adopted = 0;  // The last epoch in which a source was removed from that list.
    friend bool operator==(const Entry&, const Entry&) = default;
  };

  /// The `log-groups` directive: the number of groups for each set of replicas.
  uint32_t per_replica_set = kSlotCount;
  /// Partitions share a group or a source only if their first-layer numbers are equal modulo this.
  /// Each such lane can therefore have its own thread. It equals `per_replica_set`, except that it
  /// is a divisor of it until a change of that setting is complete.
  uint32_t lanes = kSlotCount;
  /// The last epoch in which a partition changed its group, or databases were swapped. Both change
  /// all partitions' epochs, and make leaders return the requests that were routed before.
  uint64_t epoch = 0;
  /// Indexed by partition. If it is empty, each partition is a group of its own.
  std::vector<Entry> entries = {};
  friend bool operator==(const LogGroups&, const LogGroups&) = default;

  uint16_t group_of(PartitionIndex partition) const {
    return partition < entries.size() ? entries[partition].group : static_cast<uint16_t>(partition);
  }
  /// Returns the state of a log. Only group_of() tells the group of a partition.
  const Entry& log(uint16_t group) const {
    static const Entry kOriginal;
    return group < entries.size() ? entries[group] : kOriginal;
  }
  bool is_source(uint16_t group) const {
    return std::ranges::any_of(
        entries, [group](const Entry& one) { return std::ranges::count(one.sources, group) != 0; });
  }
  /// Returns whether the log is in use. A log without partitions stays in use while it is a source.
  bool has_log(uint16_t group) const { return group_of(group) == group || is_source(group); }
  /// Returns whether a record that was stored in the epoch `stored_in` belongs to a log in use.
  bool is_current(uint16_t group, uint64_t stored_in) const {
    return has_log(group) && stored_in >= log(group).since;
  }
  /// Returns whether the log is that of the partition's group or one of its sources.
  bool may_write(uint16_t group, PartitionIndex partition) const {
    const uint16_t own = group_of(partition);
    return own == group || std::ranges::count(log(own).sources, group) != 0;
  }
  /// Returns all logs that are sources, in ascending order.
  std::set<uint16_t> sources() const {
    std::set<uint16_t> all;
    for (const Entry& entry : entries) {
      all.insert(entry.sources.begin(), entry.sources.end());
    }
    return all;
  }
  bool has_transfers() const {
    return std::ranges::any_of(entries, [](const Entry& one) { return !one.sources.empty(); });
  }
};

/// A replica's report that a log holds nothing more for the partitions of other groups.
struct ReleasedLog {
  uint16_t group = 0;
  uint64_t grouping = 0;  // The LogGroups::epoch for which this holds.
  friend bool operator==(const ReleasedLog&, const ReleasedLog&) = default;
};

}  // namespace kindred::membership
