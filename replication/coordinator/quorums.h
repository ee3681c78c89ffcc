#pragma once

#include <cstddef>
#include <cstdint>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/requests.h"
#include "replication/core/quorum.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Computes the quorum for a request (Dynamo paper, section 4.5) and checks that enough nodes are
/// up to meet it.
class Quorums {
 public:
  Quorums(core::ShardCore& core, Requests& requests) : core_(core), requests_(requests) {}

  /// Returns the quorum for a request on `key`. The reference is valid until the next call.
  const core::ResolvedQuorum& of(const QuorumSpec& spec, const KeyRef& key);

  /// These functions check that enough nodes are up for the read or write quorum. If not, they end
  /// the request and return false.
  [[nodiscard]] bool readers_are_up(CoordinatedOp& op, Now now);
  [[nodiscard]] bool writers_are_up(CoordinatedOp& op, Now now);

 private:
  bool is_default(const QuorumSpec& spec, const KeyRef& key) const;
  const core::ResolvedQuorum& compute(const QuorumSpec& spec, const KeyRef& key);
  core::ResolvedQuorum resolve(const QuorumSpec& asked, const KeyRef& key, const Keyspace* keyspace,
                               size_t length) const;
  [[nodiscard]] bool are_up(CoordinatedOp& op, const core::QuorumRule& rule, size_t primaries,
                            size_t owners, Now now);

  core::ShardCore& core_;
  Requests& requests_;
  core::ResolvedQuorum default_;  // The cached quorum for requests that use the default settings.
  core::ResolvedQuorum special_;  // The most recently computed quorum for any other request.
  uint64_t default_version_ = 0;
};

}  // namespace kindred::coordinator
