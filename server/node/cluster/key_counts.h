#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "replication/base/result.h"
#include "replication/coordinator/read/scanner.h"
#include "replication/core/replicas/local_replicas.h"
#include "replication/keyspace/full_key.h"
#include "replication/survey/surveys.h"

namespace kindred::node {

/// Asks a node to count the keys of a database in all its replicas (survey topic kKeyCount).
struct KeyCountRequest {
  DatabaseId database = 0;
  bool is_local = false;  // See ScanQuorum.

  static void fields(auto& io, auto& self) { io(self.database, self.is_local); }
};

struct KeyCountAnswer {
  uint64_t epoch = 0;        // Of the cluster configuration under which the keys were counted.
  bool is_counting = false;  // True if the node has started recently, and will soon know more.
  std::vector<core::ReplicaCount> replicas = {};

  static void fields(auto& io, auto& self) { io(self.epoch, self.is_counting, self.replicas); }
};

struct KeyCountPlan {
  DatabaseId database = 0;
  uint64_t epoch = 0;
  std::vector<coordinator::ScanQuorum> quorums;  // For each partition.
  uint32_t timeout_ms = 0;
  /// How long to keep asking while nodes are counting their keys after a restart.
  uint64_t counting_wait_us = 0;
};

/// The number of live keys in each partition, or nothing if only a scan can tell.
using PartitionCounts = std::vector<std::optional<uint64_t>>;

/// Implements DBSIZE. It accepts the count of a replica that holds all writes of a read quorum, and
/// therefore every acknowledged write (docs/design/requests.md). The error is a reply.
void count_cluster_keys(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                        std::function<void(const Result<PartitionCounts>&)> done);

}  // namespace kindred::node
