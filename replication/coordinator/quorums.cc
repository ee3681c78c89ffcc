#include "replication/coordinator/quorums.h"

#include <algorithm>

namespace kindred::coordinator {

core::ResolvedQuorum Quorums::resolve(const QuorumSpec& asked, const KeyRef& key,
                                      const Keyspace* keyspace, QuorumScope scope,
                                      uint8_t length) const {
  core::QuorumDefaults configured = core_.topology.quorum_of(keyspace);
  const auto replicas =
      static_cast<uint8_t>(core_.topology.cluster().replicas_for_quorum(key.partition));
  // The last remaining site keeps its local quorums while N falls to match it. Quorums for the old
  // N would need all its replicas.
  const uint32_t wanted = core_.topology.cluster().replicas_of(key.partition);
  const bool is_last_site = configured.scope == QuorumScope::kLocal && !asked.is_global &&
                            !core_.topology.sites().has_remote() && replicas > wanted &&
                            length == wanted;
  if (scope == QuorumScope::kLocal || is_last_site) {
    return core::resolve_local_quorum(asked, configured, replicas, length);
  }
  if (configured.scope == QuorumScope::kLocal && core_.topology.sites().has_remote()) {
    // The configured numbers refer to one site, and say nothing about a quorum of all replicas.
    configured.read = configured.write = kMajorityQuorum;
    configured.durable = std::min(configured.durable, quorum_size(kMajorityQuorum, replicas));
  }
  core::ResolvedQuorum resolved = core::resolve_quorum(asked, configured, replicas, length);
  core::keep_overlapping(asked, configured, replicas, length, wanted, &resolved);
  return resolved;
}

/// The default quorum is cached until the cluster configuration or the settings change.
const core::ResolvedQuorum& Quorums::of(const QuorumSpec& spec, const KeyRef& key,
                                        QuorumScope scope) {
  const bool is_known =
      default_version_ == core_.topology.quorum_version() && is_default(spec, key, scope);
  return is_known ? default_ : compute(spec, key, scope);
}

void Quorums::assign(CoordinatedOp& op, const core::ResolvedQuorum& quorum) const {
  op.quorum = quorum;
  if (op.is_versioned && (op.is_sloppy() || core_.config.quorum.is_sloppy(/*is_versioned=*/true))) {
    op.quorum.read.is_strict = op.quorum.write.is_strict = op.quorum.write_new.is_strict = false;
    // DDEL ... FIELD removes only versions that it reads, so it would silently do nothing.
    op.quorum.read.accepts_absence = op.kind != OpKind::kModify || op.is_procedure;
  }
}

bool Quorums::is_default(const QuorumSpec& spec, const KeyRef& key, QuorumScope scope) const {
  return scope == QuorumScope::kGlobal && spec.as_configured() &&
         !core_.topology.is_moving(key.partition) &&
         core_.topology.replica_count_of(key.partition) == core_.topology.default_replica_count() &&
         key.partition < core_.topology.partitions().slot_partitions() &&
         core_.topology.keyspace_of(key.key) == nullptr;
}

const core::ResolvedQuorum& Quorums::compute(const QuorumSpec& spec, const KeyRef& key,
                                             QuorumScope scope) {
  const uint16_t partition = key.partition;
  const core::ReplicaGroup& group = core_.topology.group(partition, scope);
  const Keyspace* keyspace = core_.topology.keyspace_of(key.key);
  if (core_.topology.is_moving(partition)) {
    QuorumSpec writing = spec;
    writing.r = QuorumSpec::kAsConfigured;
    writing.pr = 0;
    const core::ResolvedQuorum of_old = resolve(writing, key, keyspace, scope, group.of_old.size);
    const core::ResolvedQuorum of_new = resolve(writing, key, keyspace, scope, group.of_new.size);
    special_ = resolve(spec, key, keyspace, scope, group.serving.size);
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
  special_ = resolve(spec, key, keyspace, scope, group.serving.size);
  if (is_default(spec, key, scope)) {
    default_ = special_;
    default_version_ = core_.topology.quorum_version();
  }
  return special_;
}

/// Checks that enough nodes are up for the quorum `rule`, and ends the request if not. Unless the
/// rule is strict, a fallback node or a replica outside the scope may replace each replica that is
/// down.
bool Quorums::are_up(CoordinatedOp& op, const core::QuorumRule& rule,
                     core::ReplicaGroup::Count replicas, Now now) {
  const uint8_t needed = std::max(rule.needed, rule.durable);
  const size_t primaries = replicas.up;
  size_t nodes = primaries;
  if (nodes < needed && !rule.is_strict) {
    const uint16_t partition = op.key.partition();
    nodes += core_.topology.replicas_up(partition) -
             core_.topology.group(partition, op.scope).serving.up;
    nodes =
        std::min<size_t>(replicas.size, nodes + core_.topology.fallbacks_up(partition, op.scope));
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
  return are_up(op, op.read.rule, core_.topology.group(op.key.partition(), op.scope).serving, now);
}

bool Quorums::writers_are_up(CoordinatedOp& op, Now now) {
  const uint16_t partition = op.key.partition();
  const core::ReplicaGroup& group = core_.topology.group(partition, op.scope);
  return are_up(op, op.quorum.write, group.of_old, now) &&
         (!core_.topology.is_moving(partition) ||
          are_up(op, op.quorum.write_new, group.of_new, now));
}

/// Only a site whose quorums need all of its replicas gives up on one that is merely silent. In a
/// larger site, the replicas that do respond might not overlap the other quorums.
uint64_t Quorums::other_sites_at_us(const CoordinatedOp& op) const {
  const bool needs_all = std::min(op.quorum.read.needed, op.quorum.write.needed) >=
                         core_.topology.group(op.key.partition(), op.scope).serving.size;
  return may_use_other_sites(op) && needs_all ? halfway_us(op) : UINT64_MAX;
}

}  // namespace kindred::coordinator
