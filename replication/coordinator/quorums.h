#pragma once

#include <cstddef>
#include <cstdint>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/requests.h"
#include "replication/core/quorum.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Returns true for a local request in which replicas of other sites may stand in for unusable ones
/// of its own site. As with fallback nodes, the quorums then need not overlap.
inline bool may_use_other_sites(const CoordinatedOp& op) {
  return op.is_local() && op.is_sloppy();
}

/// Returns the time at which half of the request's timeout has passed.
inline uint64_t halfway_us(const CoordinatedOp& op) {
  return op.started_us + (op.deadline_us - op.started_us) / 2;
}

/// Computes the quorum for a request (Dynamo paper, section 4.5) and checks that enough nodes are
/// up to meet it.
class Quorums {
 public:
  Quorums(core::ShardCore& core, Requests& requests) : core_(core), requests_(requests) {}

  /// Returns the quorum for a request on `key`. The reference is valid until the next call.
  const core::ResolvedQuorum& of(const QuorumSpec& spec, const KeyRef& key, QuorumScope scope);

  /// Sets `op.quorum` to `quorum`, a result of of(), and relaxes it for a versioned request.
  void assign(CoordinatedOp& op, const core::ResolvedQuorum& quorum) const;

  /// These functions check that enough nodes are up for the read or write quorum. If not, they end
  /// the request and return false.
  [[nodiscard]] bool readers_are_up(CoordinatedOp& op, Now now);
  [[nodiscard]] bool writers_are_up(CoordinatedOp& op, Now now);

  /// Returns when a local request stops waiting for a silent replica of its site and counts other
  /// sites instead, or UINT64_MAX if it never does.
  uint64_t other_sites_at_us(const CoordinatedOp& op) const;

 private:
  bool is_default(const QuorumSpec& spec, const KeyRef& key, QuorumScope scope) const;
  const core::ResolvedQuorum& compute(const QuorumSpec& spec, const KeyRef& key, QuorumScope scope);
  core::ResolvedQuorum resolve(const QuorumSpec& asked, const KeyRef& key, const Keyspace* keyspace,
                               QuorumScope scope, uint8_t length) const;
  [[nodiscard]] bool are_up(CoordinatedOp& op, const core::QuorumRule& rule,
                            core::ReplicaGroup::Count replicas, Now now);

  core::ShardCore& core_;
  Requests& requests_;
  core::ResolvedQuorum default_;  // The cached quorum for requests that use the default settings.
  core::ResolvedQuorum special_;  // The most recently computed quorum for any other request.
  uint64_t default_version_ = 0;
};

}  // namespace kindred::coordinator
