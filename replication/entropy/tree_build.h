#pragma once

#include <map>
#include <optional>

#include "replication/entropy/tree.h"

namespace kindred::entropy {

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
