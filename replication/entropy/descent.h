#pragma once

#include <deque>
#include <optional>
#include <span>
#include <vector>

#include "replication/entropy/tree.h"

namespace kindred::entropy {

/// A request for the hashes of some nodes on one level of a peer's Merkle tree.
struct TreeNodesQuery {
  uint8_t level = 0;
  std::vector<uint32_t> nodes;  // Node indexes in ascending order.
};

/// A peer's reply to a `TreeNodesQuery`.
struct TreeNodesResult {
  uint8_t leaf_level = 0;            // The depth of the peer's tree.
  uint64_t keys = 0;                 // The number of keys in the peer's replica.
  std::span<const uint64_t> hashes;  // The hashes of the requested nodes, in request order.
};

/// Finds the key ranges in which two replicas differ by descending their Merkle trees.
///
/// It requests the peer's root and then the children of each differing node. It stops at the leaves
/// of the shallower tree, or earlier if listing the keys is cheaper. If most leaves in a sample
/// differ, it treats all remaining subtrees as different. The local tree may change during the
/// descent. The class does no I/O and is not thread-safe.
class MerkleDescent {
 public:
  /// The maximum number of nodes in one request.
  static constexpr size_t kNodesMax = 4096;

  /// Returns the next request for the peer, which stays valid until answer() is called. Returns
  /// null if a reply is outstanding or nothing is left to request.
  const TreeNodesQuery* next(const MerkleTree& mine);
  /// Processes the peer's reply. Returns false if the reply is invalid, which ends the descent.
  [[nodiscard]] bool answer(const MerkleTree& mine, const TreeNodesResult& theirs);

  /// Returns the next range of keys to compare, with adjacent ranges combined. Returns nothing if
  /// no differing range is pending; a later reply may reveal more.
  std::optional<KeySpan> take_span(const MerkleTree& mine);
  /// If many ranges are pending, combines those that are at most about `gap_keys` keys apart. This
  /// lists more keys in fewer round trips.
  void join_spans(const MerkleTree& mine, uint64_t gap_keys);

  /// Whether the roots have been compared.
  bool knows_root() const { return has_root_; }
  /// Whether the descent is finished and all differing ranges have been taken.
  bool is_over() const { return has_root_ && !is_asking_ && open_.empty() && runs_.empty(); }
  /// Whether so many leaves differed that the remaining subtrees were assumed to differ.
  bool assumed_all_differ() const { return assumes_all_differ_; }

 private:
  struct Node {
    uint8_t level = 0;
    uint32_t index = 0;
  };
  /// Neighbouring nodes of one level that differ.
  struct Run {
    uint8_t level = 0;
    uint32_t first = 0;
    uint32_t last = 0;
  };

  void ask_children(uint8_t leaf_level);
  void list(Node node);
  bool is_leaf(const MerkleTree& mine, Node node) const;

  TreeNodesQuery asked_;
  bool has_root_ = false;
  bool is_asking_ = false;
  bool assumes_all_differ_ = false;
  bool has_sample_ = false;
  uint8_t their_level_ = 0;
  uint64_t their_keys_ = 0;
  std::vector<Node> open_;  // A stack of differing nodes to expand, with the lowest keys on top.
  std::deque<Run> runs_;
};

}  // namespace kindred::entropy
