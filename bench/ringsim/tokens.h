#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "replication/ring/claim.h"
#include "replication/ring/ring.h"

namespace kindred {

/// An immutable consistent-hashing ring of 2^64 positions, in which slot s begins at s * 2^50. Each
/// token is a hash of a node id and a token number, so tokens are deterministic and do not move
/// when other members join or leave.
class TokenRing {
 public:
  /// Gives each member `tokens_per_weight` (at least 1) tokens per unit of weight. Memory use is
  /// proportional to the total number of tokens.
  TokenRing(std::span<const ClaimMember> members, std::uint32_t tokens_per_weight);

  std::size_t token_count() const { return tokens_.size(); }
  /// Returns the number of distinct nodes that have tokens.
  std::uint32_t node_count() const { return static_cast<std::uint32_t>(nodes_.size()); }
  /// Returns a token's position. Tokens are indexed in ascending order of position.
  std::uint64_t position(std::size_t token) const { return tokens_[token].position; }
  /// Returns the first token at or after `position`, wrapping around. The ring must not be empty.
  std::size_t token_after(std::uint64_t position) const;
  /// Returns up to `replicas` distinct nodes clockwise from `token`, preferring nodes in zones that
  /// are not used yet (Dynamo paper, section 4.3).
  std::vector<NodeId> preference_list(std::size_t token, std::uint32_t replicas) const;

 private:
  struct Token {
    std::uint64_t position;
    std::uint32_t node;  // An index into `nodes_`.
  };

  std::vector<NodeId> nodes_;           // Sorted by id.
  std::vector<std::uint32_t> zone_of_;  // Parallel to `nodes_`.
  std::uint32_t zone_count_ = 0;
  std::vector<Token> tokens_;  // Sorted by position.
};

/// Placement by random tokens, in which each token's node is first for the range since the
/// preceding token (Dynamo paper, section 6.2, strategy 1). Ranges are rounded to partition
/// boundaries, so kSlotCount partitions give the closest approximation. `previous` is ignored.
class TokenRanges final : public Placement {
 public:
  explicit TokenRanges(std::uint32_t tokens_per_weight) : tokens_per_weight_(tokens_per_weight) {}
  Ring place(const Ring* previous, std::span<const ClaimMember> members,
             PlacementParams params) const override;

 private:
  std::uint32_t tokens_per_weight_;
};

/// Placement by random tokens with equal-sized partitions (Dynamo paper, section 6.2, strategy 2).
/// A partition goes to the first N distinct nodes clockwise from its end. `previous` is ignored.
class TokenPartitions final : public Placement {
 public:
  explicit TokenPartitions(std::uint32_t tokens_per_weight)
      : tokens_per_weight_(tokens_per_weight) {}
  Ring place(const Ring* previous, std::span<const ClaimMember> members,
             PlacementParams params) const override;

 private:
  std::uint32_t tokens_per_weight_;
};

}  // namespace kindred
