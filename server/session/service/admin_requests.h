#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/keyspace/keyspace.h"
#include "replication/ports/ports.h"
#include "replication/ring/ring.h"
#include "server/report/node_report.h"

namespace kindred::session {

// The arguments and results of the administrative calls of NodeService.

/// A client's request to set or delete keyspaces.
struct KeyspaceRequest {
  enum Kind : uint8_t { kSet, kDelete };

  Kind kind = kSet;
  Keyspace keyspace;                  // The new settings, for kSet.
  std::vector<std::string> patterns;  // The patterns to remove, for kDelete.
};

/// A replica on this node that is still copying its data or is moving to another node, as shown by
/// RING TRANSFERS.
struct TransferSummary {
  uint16_t partition = 0;
  /// The replica's state, a string literal: "filling", "arriving" or "departing".
  std::string_view copy;
  NodeId source = 0;  // The node that data is currently read from, or 0 for none.
  uint64_t keys = 0;  // The keys transferred so far.
  uint64_t bytes = 0;
};

/// The result of counting a database's keys.
struct KeyCount {
  uint64_t keys = 0;
  /// The first and last hash slot of each range that `keys` omits, and that must be scanned.
  std::vector<std::pair<uint16_t, uint16_t>> uncounted = {};

  static void fields(auto& io, auto& self) { io(self.keys, self.uncounted); }
};

/// One member's result of RING BACKUP.
struct BackupSummary {
  std::string node;
  std::string directory;    // The backup's path on that member's machine, or empty if it was down.
  bool is_partial = false;  // True if the backup may lack acknowledged writes.
};

/// A node's ring metrics, summed over its workers.
struct RingMetrics {
  std::vector<report::HeldHints> hints;  // One entry for each target node.
  std::vector<TransferSummary> transfers;
  std::map<PartitionIndex, RepairReport> repairs;    // Filled only for RING REPAIR.
  std::vector<BackupSummary> backups;                // Filled only for RING BACKUP.
  std::map<PartitionIndex, uint64_t> replica_bytes;  // The size of each complete replica.
  uint64_t data_bytes = 0;                           // The size of all replicas.
};

struct SurveyAnswer {
  std::string name;   // The node's name, which is empty if it has not joined a cluster.
  std::string bytes;  // The encoding depends on the topic, and has not been validated.
};

/// The answers to a question that was put to all nodes, including this one.
struct SurveyResult {
  std::vector<SurveyAnswer> answers;
  std::vector<std::string> missing;  // The names of the members that are down or did not answer.
};

}  // namespace kindred::session
