#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "replication/base/result.h"
#include "replication/keyspace/full_key.h"
#include "replication/survey/surveys.h"

namespace kindred::node {

/// Asks a node how many keys it has in some partitions of a database (survey topic kKeyCount).
struct KeyCountRequest {
  DatabaseId database = 0;
  std::vector<uint16_t> partitions;

  static void fields(auto& io, auto& self) { io(self.database, self.partitions); }
};
/// The number of live keys, or nothing if the node is still copying or counting them.
using KeyCountAnswer = std::optional<uint64_t>;

struct KeyCountPlan {
  DatabaseId database = 0;
  /// For each partition, how many of its replicas must be reachable. With fewer, the others could
  /// be accepting writes, so the count fails as a scan would.
  std::vector<uint8_t> quorums;
  /// Returns a partition's live replicas in order of preference.
  std::function<std::vector<NodeId>(uint16_t partition)> reachable_replicas;
  uint32_t timeout_ms = 0;
  /// How long to keep asking while the replicas of a partition have not counted their keys.
  uint64_t counting_wait_us = 0;
};

/// Implements DBSIZE by adding up the live keys of one replica of each partition. If a node goes
/// down or does not answer within half the timeout, other replicas are asked instead. If a
/// partition cannot be counted in time, the result is an error reply rather than a partial count.
/// `done` may be called during this call.
void count_cluster_keys(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                        std::function<void(const Result<uint64_t>&)> done);

}  // namespace kindred::node
