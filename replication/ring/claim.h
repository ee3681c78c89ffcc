#pragma once

#include <cstdint>
#include <span>

#include "replication/ring/ring.h"

namespace kindred {

struct PlacementParams {
  std::uint32_t partition_count = 256;  // From 1 to kSlotCount.
  std::uint32_t replicas = 3;           // The replication factor, from 1 to kReplicasMax.
};

inline constexpr std::uint32_t kReplicasMax = 64;

/// Decides which nodes hold which partitions. Implementations are pure and thread-safe: the same
/// arguments give the same ring on every machine, whatever the order of `members`.
class Placement {
 public:
  virtual ~Placement() = default;

  /// Computes a ring for `members`, whose ids must be unique, that stays close to `previous`.
  /// `previous` may be null or list former members, but must have the same partition count.
  /// Preference lists are shorter than N if fewer than N members have a nonzero weight.
  virtual Ring place(const Ring* previous, std::span<const ClaimMember> members,
                     PlacementParams params) const = 0;
};

/// Distributes equal-sized partitions evenly (Dynamo paper, section 6.2, strategy 3).
///
/// Each preference list has distinct nodes, which are spread evenly over the data centres and then
/// over as many zones as possible. Each node gets its weighted share of its data centre's replicas.
/// Within those constraints, the fewest replicas move. First positions in the lists are also
/// balanced by weight. See docs/design/membership.md.
class BalancedClaim final : public Placement {
 public:
  Ring place(const Ring* previous, std::span<const ClaimMember> members,
             PlacementParams params) const override;
};

}  // namespace kindred
