#pragma once

#include <functional>
#include <list>
#include <map>
#include <string>
#include <vector>

#include "replication/core/replicas/local_replicas.h"
#include "replication/ports/log_entry.h"
#include "server/restore/record_cursor.h"

namespace kindred::restore {

/// Computes the state on which the replicas of a backup would converge, one key at a time. See
/// docs/design/tools.md.
class MergedKeys {
 public:
  /// Receives a full key with its state, which are valid only during the call. The state may be a
  /// tombstone or have expired. Returning false ends the merge.
  using Visit = std::function<bool(const KeyRef&, const State&)>;

  /// The arguments must outlive this object.
  MergedKeys(const Checkpoints& checkpoints, const membership::ClusterConfig& config)
      : checkpoints_(checkpoints), config_(config), partitions_(config.partitions()) {}

  /// Visits all keys in slot order. Call this only once. It blocks, and returns an error message,
  /// or an empty string on success.
  [[nodiscard]] std::string for_each(const Visit& visit);

 private:
  std::string open_sources();
  bool is_clean(NodeId node, PartitionIndex partition) const;
  std::string add_source(Checkpoint& checkpoint);
  Round enforced_round(PartitionIndex partition) const;
  std::string next_position() const;
  std::string merge_stored(const std::string& position, State* merged);
  std::string merge_logged(const std::string& position, State* merged);

  const Checkpoints& checkpoints_;
  const membership::ClusterConfig& config_;
  const KeyPartitions partitions_;
  std::list<RecordCursor> cursors_;
  std::multimap<std::string, KeyEffect> logged_;          // Keyed as RecordCursor::position() is.
  std::map<NodeId, std::vector<core::RoundMark>> marks_;  // The vectors are indexed by partition.
  std::vector<Round> enforced_rounds_;
};

}  // namespace kindred::restore
