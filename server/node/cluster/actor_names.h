#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "replication/causal/dot.h"
#include "server/node/cluster/control_channel.h"

namespace kindred::node {

/// Maps actors (writer IDs) to the names of the nodes that use them, for DCONTEXT.
class ActorNames {
 public:
  /// Receives a node name for each actor, or an empty string if no node has claimed it.
  using Done = std::function<void(const std::vector<std::string>& names)>;

  explicit ActorNames(ControlChannel& channel) : channel_(channel) {}

  /// Sends a query with a unique `id` to the live peers. The caller must pass their results, and
  /// this node's own, to add_result().
  void begin(uint64_t id, std::vector<ActorId> actors, uint64_t deadline_us, Done done);
  /// Records that `node` uses the actors in `own`.
  void add_result(uint64_t id, NodeId node, const std::vector<ActorId>& own);
  /// Completes the queries that have timed out, with the names found so far.
  void expire(uint64_t now_us);
  bool idle() const { return queries_.empty(); }

 private:
  struct Query {
    Done done;
    std::vector<ActorId> actors;
    std::vector<std::string> names;  // Parallel to `actors`.
    size_t answers_missing = 0;
    uint64_t deadline_us = 0;
  };

  ControlChannel& channel_;
  std::map<uint64_t, Query> queries_;
};

}  // namespace kindred::node
