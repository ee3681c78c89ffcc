#include "replication/coordinator/quorums.h"

#include <algorithm>

namespace kindred::coordinator {

core::ResolvedQuorum Quorums::resolve(const QuorumSpec& asked, const KeyRef& key,
                                      const Keyspace* keyspace, size_t length) const {
  const core::QuorumDefaults configured = core_.topology.quorum_of(keyspace);
  const auto replicas =
      static_cast<uint8_t>(core_.topology.cluster().replicas_for_quorum(key.partition));
  core::ResolvedQuorum resolved =
      core::resolve_quorum(asked, configured, replicas, static_cast<uint8_t>(length));
  core::keep_overlapping(asked, configured, replicas, length,
                         core_.topology.cluster().replicas_of(key.partition), &resolved);
  return resolved;
}

/// The default quorum is cached until the cluster configuration or the settings change.
const core::ResolvedQuorum& Quorums::of(const QuorumSpec& spec, const KeyRef& key) {
  const bool is_known =
      default_version_ == core_.topology.quorum_version() && is_default(spec, key);
  return is_known ? default_ : compute(spec, key);
}

bool Quorums::is_default(const QuorumSpec& spec, const KeyRef& key) const {
  return spec.as_configured() && !core_.topology.is_moving(key.partition) &&
         core_.topology.replica_count_of(key.partition) == core_.topology.default_replica_count() &&
         key.partition < core_.topology.partitions().slot_partitions() &&
         core_.topology.keyspace_of(key.key) == nullptr;
}

const core::ResolvedQuorum& Quorums::compute(const QuorumSpec& spec, const KeyRef& key) {
  const uint16_t partition = key.partition;
  const uint8_t list_length = core_.topology.replica_count_of(partition);
  const Keyspace* keyspace = core_.topology.keyspace_of(key.key);
  if (core_.topology.is_moving(partition)) {
    QuorumSpec writing = spec;
    writing.r = QuorumSpec::kAsConfigured;
    writing.pr = 0;
    const core::ResolvedQuorum of_old =
        resolve(writing, key, keyspace, core_.topology.cluster().ring.owners(partition).size());
    const core::ResolvedQuorum of_new = resolve(
        writing, key, keyspace, core_.topology.cluster().find_move(partition)->new_replicas.size());
    special_ = resolve(spec, key, keyspace, list_length);
    special_.write = of_old.write;
    special_.write_new = of_new.write;
    if (special_.error == core::RuleError::kNone) {
      const core::ResolvedQuorum& refusing =
          of_old.error != core::RuleError::kNone ? of_old : of_new;
      special_.error = refusing.error;
      special_.refused = refusing.refused;
    }
    return special_;
  }
  special_ = resolve(spec, key, keyspace, list_length);
  if (is_default(spec, key)) {
    default_ = special_;
    default_version_ = core_.topology.quorum_version();
  }
  return special_;
}

/// Checks that enough nodes are up for the quorum `rule`, and ends the request if not. The
/// partition has `owners` replicas, of which `primaries` are up. Unless the rule is strict, a
/// fallback node may replace each replica that is down.
bool Quorums::are_up(CoordinatedOp& op, const core::QuorumRule& rule, size_t primaries,
                     size_t owners, Now now) {
  const uint8_t needed = std::max(rule.needed, rule.durable);
  size_t nodes = primaries;
  if (nodes < needed && !rule.is_strict) {
    nodes = std::min<size_t>(owners, primaries + core_.topology.fallbacks_up(op.key.partition()));
  }
  if (nodes >= needed && primaries >= rule.primary) {
    return true;
  }
  if (op.origin.forwarded() && !op.written) {
    // Return the request to its sender, which may be able to reach more nodes than this one.
    ++core_.metrics.quorum_failures;
    requests_.refuse(op);
  } else {
    requests_.fail(op, OutcomeCode::kNoReplicas, nodes < needed ? needed : rule.primary, nodes,
                   now);
  }
  return false;
}

bool Quorums::readers_are_up(CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  return are_up(op, op.read.rule, core_.topology.replicas_up(partition),
                core_.topology.replica_count_of(partition), now);
}

bool Quorums::writers_are_up(CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  if (!core_.topology.is_moving(partition)) {
    return are_up(op, op.quorum.write, core_.topology.replicas_up(partition),
                  core_.topology.replica_count_of(partition), now);
  }
  const membership::Move& move = *core_.topology.cluster().find_move(partition);
  return are_up(op, op.quorum.write, core_.topology.old_replicas_up(partition),
                core_.topology.cluster().ring.owners(partition).size(), now) &&
         are_up(op, op.quorum.write_new, core_.topology.new_replicas_up(partition),
                move.new_replicas.size(), now);
}

}  // namespace kindred::coordinator
