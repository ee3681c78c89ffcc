#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ring/slot.h"

namespace kindred::entropy {

/// A position in a partition's storage order, which sorts by slot and then by key hash.
struct KeyPosition {
  SlotIndex slot = 0;
  uint64_t hash = 0;
  friend auto operator<=>(const KeyPosition&, const KeyPosition&) = default;
};

/// An inclusive range of positions in a partition's storage order.
struct KeySpan {
  KeyPosition first;
  KeyPosition last;
  friend bool operator==(const KeySpan&, const KeySpan&) = default;
};

/// A Merkle tree over the keys of one partition replica (Dynamo paper, section 4.7).
///
/// A leaf is the XOR of its keys' hashes, so each write updates the tree without reading other
/// keys. Level l has 2^l nodes, which divide the storage order into equal ranges, and a node is the
/// XOR of all leaves below it. Trees of different depths are therefore comparable down to the
/// leaves of the shallower one. Inner nodes are computed on demand.
///
/// Not thread-safe. See docs/design/repair.md.
class MerkleTree {
 public:
  static constexpr uint8_t kLevelMin = 6;
  static constexpr uint8_t kLevelMax = 22;
  /// The target number of keys per leaf when a tree is resized, memory permitting.
  static constexpr uint64_t kKeysPerLeaf = 8;

  MerkleTree() = default;
  /// Creates an empty tree for the partition that covers `slots`.
  explicit MerkleTree(SlotRange slots, uint8_t level = kLevelMin);

  /// Records a change of a key, given the digests of its old and new states. A digest of 0 means
  /// that the key has no record.
  void update(KeyPosition key, Digest before, Digest after) {
    const uint64_t change = key_hash(key, before) ^ key_hash(key, after);
    leaves_[leaf_of(key)] ^= change;
    root_ ^= change;
    keys_ += static_cast<uint64_t>(after != 0) - static_cast<uint64_t>(before != 0);
  }
  /// Prefetches the leaf that update() will modify for this key.
  void prefetch(KeyPosition key) const { __builtin_prefetch(leaves_.data() + leaf_of(key), 1); }
  /// Shrinks the tree to 2^level leaves, but not below kLevelMin. It never grows the tree.
  void fold(uint8_t level);

  /// Returns the depth of the tree, which has 2^level leaves.
  uint8_t level() const { return level_; }
  SlotRange slots() const { return slots_; }
  uint64_t keys() const { return keys_; }
  uint64_t root() const { return root_; }
  /// Returns the hash of a node in time proportional to the leaves below it. `level` must not
  /// exceed level().
  uint64_t node(uint8_t level, uint32_t index) const;
  /// Returns the range of keys that the given tree node covers.
  KeySpan span_of(uint8_t level, uint32_t index) const;
  /// Returns the range of keys that the tree nodes `first` to `last` of one level cover.
  KeySpan span_of(uint8_t level, uint32_t first, uint32_t last) const {
    return KeySpan{span_of(level, first).first, span_of(level, last).last};
  }
  size_t bytes() const { return leaves_.size() * sizeof(uint64_t); }
  const std::vector<uint64_t>& leaves() const { return leaves_; }

  /// Restores a tree from saved leaves, whose number must be a power of two.
  static MerkleTree restored(SlotRange slots, std::vector<uint64_t> leaves, uint64_t keys);
  /// Returns the best tree depth for this number of keys, capped at `level_max`.
  static uint8_t level_for(uint64_t keys, uint8_t level_max);
  /// Returns the greatest depth at which `trees` trees fit into `bytes` of memory.
  static uint8_t level_max_for(size_t trees, size_t bytes);

  friend bool operator==(const MerkleTree&, const MerkleTree&) = default;

 private:
  // The splitmix64 finalizer. Combining hashes by XOR is safe only if they are well mixed.
  static constexpr uint64_t mix(uint64_t word) {
    word = (word ^ (word >> 30)) * 0xbf58476d1ce4e5b9ULL;
    word = (word ^ (word >> 27)) * 0x94d049bb133111ebULL;
    return word ^ (word >> 31);
  }
  static constexpr uint64_t key_hash(KeyPosition key, Digest digest) {
    return digest == 0 ? 0 : mix(key.hash + digest * 0x9e3779b97f4a7c15ULL);
  }
  /// Maps a position to a 64-bit sort key, with the slot offset above the key hash.
  uint64_t order_of(KeyPosition key) const {
    return (uint64_t{key.slot} - slots_.first) << (64 - slot_bits_) | key.hash >> slot_bits_;
  }
  uint32_t leaf_of(KeyPosition key) const {
    return static_cast<uint32_t>(order_of(key) >> (64 - level_));
  }
  KeyPosition position_at(uint64_t order, bool is_end) const;

  SlotRange slots_{0, 0};
  /// The number of bits needed for a hash slot's offset within the partition. It is at least 1, to
  /// avoid an undefined shift by 64.
  uint8_t slot_bits_ = 1;
  uint8_t level_ = 0;
  uint64_t keys_ = 0;
  uint64_t root_ = 0;
  std::vector<uint64_t> leaves_;
};

/// Rebuilds a replica's Merkle tree from a scan that reads records in batches (pages) while writes
/// continue. Writes to keys that were already scanned update the new tree directly, and the scan
/// picks up the others. The caller reads the batches. Not thread-safe.
class TreeBuild {
 public:
  TreeBuild(SlotRange slots, uint8_t level) : tree_(slots, level) {}

  /// Records a concurrent write. The arguments are those of MerkleTree::update().
  void note(KeyPosition key, Digest before, Digest after);

  /// Call this when requesting the next batch of records. The batch may or may not reflect writes
  /// made after this call, so those are tracked separately.
  void begin_page();
  /// Returns whether a key of the current batch has been written since begin_page().
  bool is_replaced(KeyPosition key) const { return written_.contains(key); }
  /// Adds an entry of the batch of records, unless a write has replaced it since begin_page().
  void add(KeyPosition key, Digest digest);
  /// Ends a batch of records that covered all entries up to `last`. Keys with the same slot and
  /// hash are treated as one; such a collision only causes needless anti-entropy exchanges.
  void end_page(KeyPosition last);
  /// Ends the final batch of records and completes the tree.
  void end_last_page();

  /// Returns the new tree. Call this after end_last_page().
  MerkleTree take() { return std::move(tree_); }

 private:
  MerkleTree tree_;
  std::optional<KeyPosition> read_to_;  // The last position scanned so far.
  /// Writes to keys after `read_to_` since the current batch of records was requested.
  std::map<KeyPosition, Digest> written_;
};

}  // namespace kindred::entropy
