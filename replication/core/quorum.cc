#include "replication/core/quorum.h"

namespace kindred::core {

bool AckSet::add(const Ack& ack) {
  if (contains(ack.node)) {
    return false;
  }
  acks_.push_back(ack);
  return true;
}

void AckSet::remove(NodeId node) {
  acks_.erase(std::remove_if(acks_.begin(), acks_.end(),
                             [node](const Ack& ack) { return ack.node == node; }),
              acks_.end());
}

namespace {

struct Counted {
  size_t nodes = 0;
  size_t durable = 0;
  size_t primary = 0;
  // The number of fallback nodes that had no data for the key. They count towards the quorum only
  // once a replica has responded.
  size_t empty = 0;
};

Counted count(const AckSet& acks, const QuorumRule& rule) {
  Counted counted;
  for (const Ack& ack : acks.all()) {
    if (ack.is_primary || !rule.is_strict) {
      counted.primary += ack.is_primary ? 1 : 0;
      counted.empty += ack.is_empty ? 1 : 0;
      counted.nodes += ack.is_empty ? 0 : 1;
      counted.durable += ack.durability == Durability::kSynced ? 1 : 0;
    }
  }
  // A fallback node without a hint knows nothing about earlier writes, so it counts only alongside
  // a real replica.
  if (counted.primary > 0 || rule.accepts_absence) {
    counted.nodes += counted.empty;
    counted.empty = 0;
  }
  return counted;
}

Shortfall first_unmet(const QuorumRule& rule, const Counted& counted) {
  if (counted.nodes >= rule.needed && counted.primary < rule.primary) {
    return {QuorumPart::kPrimaries, rule.primary, static_cast<uint8_t>(counted.primary)};
  }
  if (counted.nodes >= rule.needed && counted.durable < rule.durable) {
    return {QuorumPart::kDurable, rule.durable, static_cast<uint8_t>(counted.durable)};
  }
  return {QuorumPart::kResponses, rule.needed, static_cast<uint8_t>(counted.nodes)};
}

}  // namespace

Shortfall shortfall(const AckSet& acks, const QuorumRule& rule) {
  return first_unmet(rule, count(acks, rule));
}

Shortfall shortfall(uint8_t reachable, uint8_t primaries, const QuorumRule& rule) {
  return first_unmet(rule, {reachable, reachable, primaries, 0});
}

Verdict evaluate_quorum(const AckSet& acks, const QuorumRule& rule, Outstanding outstanding) {
  const Counted counted = count(acks, rule);
  auto missing = [](size_t have, size_t need) { return have < need ? need - have : 0; };
  const size_t nodes_missing = missing(counted.nodes, rule.needed);
  const size_t durable_missing = missing(counted.durable, rule.durable);
  const size_t primary_missing = missing(counted.primary, rule.primary);
  if (nodes_missing + durable_missing + primary_missing == 0) {
    return Verdict::kMet;
  }
  const size_t all_left = outstanding.primaries + (rule.is_strict ? 0 : outstanding.fallbacks);
  // Fallback nodes that had no data for the key start to count once a replica responds, so include
  // them if a replica still may.
  const size_t empty_usable = outstanding.primaries > 0 ? counted.empty : 0;
  const bool possible = nodes_missing <= all_left + empty_usable && durable_missing <= all_left &&
                        primary_missing <= outstanding.primaries;
  return possible ? Verdict::kPending : Verdict::kImpossible;
}

Verdict evaluate_joint_quorum(const AckSet& acks, const QuorumRule& of_old,
                              const QuorumRule& of_new, const OutstandingOfLists& outstanding) {
  AckSet old_acks;
  AckSet new_acks;
  for (const Ack& ack : acks.all()) {
    if (ack.is_old_replica) {
      old_acks.add(ack);
    }
    if (ack.is_new_replica) {
      new_acks.add(ack);
    }
  }
  const Verdict by_old = evaluate_quorum(old_acks, of_old, outstanding.of_old);
  const Verdict by_new = evaluate_quorum(new_acks, of_new, outstanding.of_new);
  if (by_old == Verdict::kImpossible || by_new == Verdict::kImpossible) {
    return Verdict::kImpossible;
  }
  return by_old == Verdict::kMet && by_new == Verdict::kMet ? Verdict::kMet : Verdict::kPending;
}

bool are_strictly_met(const AckSet& acks, QuorumRule of_old, QuorumRule of_new) {
  of_old.is_strict = of_new.is_strict = true;
  return evaluate_joint_quorum(acks, of_old, of_new, OutstandingOfLists{}) == Verdict::kMet;
}

namespace {

/// Returns the quorum size given in the command, or else the configured size capped at the number
/// of replicas.
uint8_t choose(uint8_t given, uint8_t configured, uint8_t list_length) {
  return given != QuorumSpec::kAsConfigured ? given : std::min(configured, list_length);
}

}  // namespace

uint8_t overlap_size(uint8_t replicas, uint8_t write, uint8_t list_length) {
  const uint8_t without = static_cast<uint8_t>(replicas - std::min(write, replicas));
  return std::min<uint8_t>(without + 1, list_length);
}

ResolvedQuorum resolve_quorum(const QuorumSpec& spec, const QuorumDefaults& defaults,
                              uint8_t replicas, uint8_t list_length) {
  ResolvedQuorum result;
  const auto given = {spec.r == QuorumSpec::kAsConfigured ? uint8_t{0} : spec.r,
                      spec.w == QuorumSpec::kAsConfigured ? uint8_t{0} : spec.w,
                      spec.dw == QuorumSpec::kAsConfigured ? uint8_t{0} : spec.dw, spec.pr,
                      spec.pw};
  const uint8_t largest = std::max(given);
  if (largest > list_length) {
    result.error = largest > replicas ? RuleError::kAboveReplicas : RuleError::kAboveMembers;
    result.refused = largest;
    return result;
  }
  const uint8_t read = quorum_size(defaults.read, std::max(replicas, list_length));
  const uint8_t write = quorum_size(defaults.write, std::max(replicas, list_length));
  result.read.needed = std::max<uint8_t>(1, choose(spec.r, read, list_length));
  result.read.primary = spec.pr;
  result.read.is_strict = !defaults.is_sloppy();
  result.write.is_strict = !defaults.is_sloppy();
  result.write.needed = std::max<uint8_t>(1, choose(spec.w, write, list_length));
  result.write.primary = spec.pw;
  result.write.durable = choose(spec.dw, defaults.durable, list_length);
  // Earlier writes used the configured W, so a larger W in this request must not shrink the read
  // quorum.
  const uint8_t earlier = std::min(result.write.needed, std::max<uint8_t>(1, write));
  result.overlapping_read =
      std::max(result.read.needed, overlap_size(replicas, earlier, list_length));
  return result;
}

ResolvedQuorum resolve_local_quorum(QuorumSpec spec, const QuorumDefaults& defaults,
                                    uint8_t replicas, uint8_t in_site) {
  ResolvedQuorum result = resolve_quorum(spec, defaults, replicas, replicas);
  if (result.error != RuleError::kNone) {
    return result;
  }
  for (uint8_t* given : {&spec.r, &spec.w, &spec.dw, &spec.pr, &spec.pw}) {
    *given = *given == QuorumSpec::kAsConfigured ? *given : std::min(*given, in_site);
  }
  result = resolve_quorum(spec, defaults, in_site, in_site);
  result.write.needed = std::min(result.write.needed, in_site);
  return result;
}

void keep_overlapping(const QuorumSpec& asked, const QuorumDefaults& configured, uint32_t replicas,
                      size_t length, uint32_t wanted, ResolvedQuorum* resolved) {
  if (replicas <= wanted) {
    return;
  }
  const uint32_t write = quorum_size(configured.write, wanted);
  if (asked.r == QuorumSpec::kAsConfigured &&
      quorum_size(configured.read, wanted) + write > wanted) {
    resolved->read.needed = std::max(resolved->read.needed, resolved->overlapping_read);
  }
  if (asked.w == QuorumSpec::kAsConfigured && 2 * write > wanted) {
    const auto majority = static_cast<uint8_t>(std::min<size_t>(length, replicas / 2 + 1));
    resolved->write.needed = std::max(resolved->write.needed, majority);
  }
}

QuorumDefaults with_keyspace(QuorumDefaults quorum, const Keyspace* keyspace) {
  if (keyspace != nullptr) {
    quorum.read = keyspace->read != 0 ? keyspace->read : quorum.read;
    quorum.write = keyspace->write != 0 ? keyspace->write : quorum.write;
    quorum.scope = keyspace->scope.value_or(quorum.scope);
  }
  if (keyspace != nullptr && keyspace->sloppy.has_value()) {
    quorum.sloppy =
        *keyspace->sloppy ? SloppyQuorum::kYes : std::min(quorum.sloppy, SloppyQuorum::kVersioned);
  } else if (merges_counters(keyspace) ||
             (quorum.scope == QuorumScope::kLocal && quorum.sloppy != SloppyQuorum::kNo)) {
    quorum.sloppy = SloppyQuorum::kYes;
  }
  return quorum;
}

uint8_t bootstrap_sources_needed(const QuorumDefaults& defaults, uint8_t replicas,
                                 uint8_t list_length, bool is_member) {
  const auto sources = static_cast<uint8_t>(list_length - (is_member ? 1 : 0));
  // Cap W at a majority, because writes through the leader's log commit on a majority even if W is
  // larger.
  const auto majority = static_cast<uint8_t>(replicas / 2 + 1);
  return overlap_size(replicas, std::clamp<uint8_t>(defaults.write, 1, majority), sources);
}

}  // namespace kindred::core
