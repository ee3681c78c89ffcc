#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "replication/base/small_vector.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/messages.h"
#include "replication/ring/ring.h"

namespace kindred::core {

/// One node's acknowledgement of a write or response to a read. Quorums are evaluated on a set of
/// these rather than a count, because fallback nodes and the old and new replicas of a moving
/// partition count differently.
struct Ack {
  NodeId node = 0;
  /// True for a replica of the key, and false for a fallback node, which temporarily holds writes
  /// (hints) for an unreachable replica.
  bool is_primary = true;
  /// True if a fallback node answered a read but holds no data for the key.
  bool is_empty = false;
  /// These two flags say whether the node is a replica before and after the partition's move.
  bool is_old_replica = true;
  bool is_new_replica = true;
  Durability durability = Durability::kMemory;
};

/// The acknowledgements of one request, at most one from each node.
class AckSet {
 public:
  /// Adds an acknowledgement. Returns false if the node has already sent one.
  bool add(const Ack& ack);
  void remove(NodeId node);
  bool contains(NodeId node) const {
    return std::ranges::any_of(all(), [node](const Ack& ack) { return ack.node == node; });
  }
  void clear() { acks_.clear(); }
  std::span<const Ack> all() const { return {acks_.data(), acks_.size()}; }
  size_t size() const { return acks_.size(); }

 private:
  boost::container::small_vector<Ack, 3> acks_;
};

/// The numbers of responses that a request needs.
struct QuorumRule {
  uint8_t needed = 1;      // The required number of distinct nodes (R or W).
  uint8_t durable = 0;     // The required number of nodes that synced the write to disk (DW).
  uint8_t primary = 0;     // The required number of replicas, excluding fallback nodes (PR or PW).
  bool is_strict = false;  // If true, fallback nodes do not count at all.
  /// If true, fallback nodes count even if neither they nor a replica can say that the key exists.
  bool accepts_absence = false;
};

/// The numbers of nodes that may still respond.
struct Outstanding {
  size_t primaries = 0;
  size_t fallbacks = 0;
};

enum class Verdict : uint8_t { kPending, kMet, kImpossible };

/// Decides whether `acks` meet the rule or, with the outstanding responses, still can.
[[nodiscard]] Verdict evaluate_quorum(const AckSet& acks, const QuorumRule& rule,
                                      Outstanding outstanding);

[[nodiscard]] inline bool is_met(const AckSet& acks, const QuorumRule& rule) {
  return evaluate_quorum(acks, rule, Outstanding{}) == Verdict::kMet;
}

/// Returns true if the rule is met without counting fallback nodes.
[[nodiscard]] inline bool is_strictly_met(const AckSet& acks, QuorumRule rule) {
  rule.is_strict = true;
  return is_met(acks, rule);
}

/// The outstanding responses from the old and new replicas of a moving partition.
struct OutstandingOfLists {
  Outstanding of_old;
  Outstanding of_new;
};

/// Evaluates a write to a moving partition. The old and the new replicas must each meet their own
/// rule.
[[nodiscard]] Verdict evaluate_joint_quorum(const AckSet& acks, const QuorumRule& of_old,
                                            const QuorumRule& of_new,
                                            const OutstandingOfLists& outstanding);

/// Returns true if both the old and the new replicas meet their rules without fallback nodes.
[[nodiscard]] bool are_strictly_met(const AckSet& acks, QuorumRule of_old, QuorumRule of_new);

/// The first requirement of a quorum that was not met, with the required and actual counts.
struct Shortfall {
  QuorumPart part = QuorumPart::kResponses;
  uint8_t needed = 0;
  uint8_t seen = 0;
};
[[nodiscard]] Shortfall shortfall(const AckSet& acks, const QuorumRule& rule);
/// Returns the unmet requirement for a request that is refused up front because only `reachable`
/// nodes are reachable, of which `primaries` are replicas of the key.
[[nodiscard]] Shortfall shortfall(uint8_t reachable, uint8_t primaries, const QuorumRule& rule);

enum class RuleError : uint8_t { kNone, kAboveReplicas, kAboveMembers };

/// The configured quorums. `read` and `write` may be kMajorityQuorum; see quorum_size().
struct QuorumDefaults {
  uint8_t read = 2;
  uint8_t write = 2;
  uint8_t durable = 0;
  SloppyQuorum sloppy = SloppyQuorum::kNo;
  QuorumScope scope = QuorumScope::kGlobal;

  /// Returns whether Redis commands, or with `is_versioned` DGET and DPUT, use sloppy quorums.
  bool is_sloppy(bool is_versioned = false) const {
    return sloppy >= (is_versioned ? SloppyQuorum::kVersioned : SloppyQuorum::kYes);
  }

  friend bool operator==(const QuorumDefaults&, const QuorumDefaults&) = default;
};

/// Returns `quorum` with the overrides of `keyspace`, which may be null. The local scope makes
/// Redis commands sloppy, unless `SLOPPY off` or `sloppy-quorum no` forbids it.
[[nodiscard]] QuorumDefaults with_keyspace(QuorumDefaults quorum, const Keyspace* keyspace);

/// Returns how many of `list_length` replicas form a majority for a partition's log. If the list is
/// shorter than the replication factor `replicas`, the majority of that factor is used (capped at
/// the list's length), because a removed node may have been part of earlier majorities.
[[nodiscard]] inline size_t log_majority(size_t replicas, size_t list_length) {
  return std::min(list_length, std::max(list_length, replicas) / 2 + 1);
}

struct ResolvedQuorum {
  QuorumRule read;
  QuorumRule write;
  /// The write rule for the new replicas of a moving partition. `write` then applies to the old
  /// ones.
  QuorumRule write_new;
  uint8_t overlapping_read = 1;  // The read quorum that overlaps every write quorum: max(R, N-W+1).
  RuleError error = RuleError::kNone;
  uint8_t refused = 0;  // If `error` is set, the requested quorum size that was too large.
};

/// Combines a request's quorum with the defaults. `replicas` is the replication factor N, and
/// `list_length` is the actual length of the preference list. Defaults are capped at that length,
/// whereas a larger number in the command is an error. `write_new` is not set.
[[nodiscard]] ResolvedQuorum resolve_quorum(const QuorumSpec& spec, const QuorumDefaults& defaults,
                                            uint8_t replicas, uint8_t list_length);

/// Like resolve_quorum(), for a request that counts only the `in_site` replicas of its own site.
/// Numbers in the command are capped too, unless they exceed the replication factor. A write needs
/// nothing from an empty list, such as the old replicas of a site that is being added.
[[nodiscard]] ResolvedQuorum resolve_local_quorum(QuorumSpec spec, const QuorumDefaults& defaults,
                                                  uint8_t replicas, uint8_t in_site);

/// Returns how many replicas must be read to overlap every write quorum: N-W+1, capped at
/// `list_length`. It uses N rather than the current number of replicas, because a removed node may
/// have been part of earlier quorums.
[[nodiscard]] uint8_t overlap_size(uint8_t replicas, uint8_t write, uint8_t list_length);

/// Raises R and W while the replication factor is being lowered to `wanted`. The surplus replicas
/// still exist, so quorums sized for the new factor might not overlap, and a read could miss a
/// write.
void keep_overlapping(const QuorumSpec& asked, const QuorumDefaults& configured, uint32_t replicas,
                      size_t length, uint32_t wanted, ResolvedQuorum* resolved);

/// Returns how many other replicas a bootstrapping replica must merge from to be sure of every
/// acknowledged write. `replicas` is N, and `list_length` is the length of the preference list.
/// `is_member` is true if the bootstrapping replica is itself on that list.
[[nodiscard]] uint8_t bootstrap_sources_needed(const QuorumDefaults& defaults, uint8_t replicas,
                                               uint8_t list_length, bool is_member);

}  // namespace kindred::core
