#pragma once

#include <cstddef>
#include <cstdint>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/requests.h"
#include "replication/core/shard_core.h"
#include "replication/quorum/quorum.h"

namespace kindred {

/// What a request's quorum comes to (paper, section 4.5), and whether enough nodes are up for it.
class Quorums {
 public:
  Quorums(ShardCore& core, Requests& requests) : core_(core), requests_(requests) {}

  /// Good until the next call.
  const ResolvedQuorum& of(const QuorumSpec& spec, const KeyRef& key);

  /// False where those who are up can't meet the request's `read.rule`, or its rule for writes: it
  /// has ended then.
  [[nodiscard]] bool readers_are_up(CoordinatedOp& op, Now now);
  [[nodiscard]] bool writers_are_up(CoordinatedOp& op, Now now);

 private:
  bool is_usual(const QuorumSpec& spec, const KeyRef& key) const;
  const ResolvedQuorum& work_out(const QuorumSpec& spec, const KeyRef& key);
  ResolvedQuorum resolve(const QuorumSpec& asked, const KeyRef& key, const Keyspace* keyspace,
                         size_t length) const;
  [[nodiscard]] bool are_up(CoordinatedOp& op, const QuorumRule& rule, size_t primaries,
                            size_t owners, Now now);
  void lack_nodes(CoordinatedOp& op, size_t needed, size_t nodes, Now now);

  ShardCore& core_;
  Requests& requests_;
  ResolvedQuorum usual_;    // of a request for which nobody names numbers
  ResolvedQuorum special_;  // of the last one that did
  uint64_t usual_version_ = 0;
};

}  // namespace kindred
