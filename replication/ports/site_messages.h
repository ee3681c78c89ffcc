#pragma once

#include <cstdint>
#include <vector>

#include "replication/causal/context.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"

// The messages that keep atomic commands consistent with the local quorums of their client's site
// (docs/design/datacenters.md).
namespace kindred {

/// Names a set of writes to a key, without their values.
struct KeyVersion {
  KeyHolder key;  // It may belong to any partition, which is not sent.
  CausalContext context = {};
  NodeId holder = 0;  // The replica to ask for the writes first, or 0.
};

/// Says approximately when each key of a replica last changed outside the log; see ChangeCounter.
struct ChangeSummary {
  NodeId node = 0;
  ActorId actor = 0;   // Counts are comparable only if the replica's actor is the same.
  uint64_t count = 0;  // The number of changes so far.
  /// Keys are hashed into buckets. At least `ages[i]` changes to other keys have happened since a
  /// key in bucket i last changed.
  std::vector<uint8_t> ages = {};
};

/// Identifies the site of a request's client.
struct ClientSite {
  NodeId node = 0;  // The node to which the client is connected.
  /// The nodes of that site that are down. Other sites cannot tell them from unreachable ones.
  std::vector<NodeId> down = {};
};

/// Describes the writes that a site had acknowledged when a request began.
struct SiteView {
  ClientSite client;
  std::vector<KeyVersion> keys = {};  // The declared keys with local scope, sorted by hash.
  /// For undeclared keys, the summaries of enough replicas of the request's partition to overlap
  /// every local write quorum. If it is empty, nothing is known.
  std::vector<ChangeSummary> changes = {};
};

/// Asks a replica about keys of one partition.
struct VersionQuery {
  enum class Kind : uint8_t {
    kReport = 0,     // Return the keys' stored contexts.
    kReportChanges,  // Return the partition's ChangeSummary as well.
    kAwait,          // Reply once the given writes are stored, and fetch them if necessary.
  };
  Kind kind = Kind::kReport;
  uint64_t id = 0;
  uint16_t home = 0;  // A partition of the asking shard, to which the reply is addressed.
  std::vector<KeyVersion> keys = {};
};

struct VersionReply {
  uint64_t id = 0;
  /// False if the replica currently takes no part in quorums. The other fields are then unset.
  bool is_serving = true;
  Term term = 0;                             // The latest term that the replica has accepted.
  std::vector<CausalContext> contexts = {};  // In a report, the context of each key in the query.
  ChangeSummary changes = {};
};

}  // namespace kindred
