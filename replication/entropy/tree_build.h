#pragma once

#include <map>

#include "replication/entropy/tree.h"

namespace kindred {

/// Rebuilds a replica's Merkle tree from a paged scan while writes continue. Writes to keys that
/// were already scanned update the new tree directly, and the scan picks up the others. The caller
/// reads the pages. Not thread-safe.
class TreeBuild {
 public:
  TreeBuild(SlotRange slots, uint8_t level) : tree_(slots, level) {}

  /// Records a concurrent write. The arguments are those of MerkleTree::update().
  void note(KeyPosition key, Digest before, Digest after);

  /// Call this when requesting the next page of records. The page may or may not reflect writes
  /// made after this call, so those are tracked separately.
  void begin_page();
  /// Adds an entry of the page, unless a write has replaced it since begin_page().
  void add(KeyPosition key, Digest digest);
  /// Ends a page that covered all entries up to `last`. Keys with the same slot and hash are
  /// treated as one; such a collision only causes needless anti-entropy exchanges.
  void end_page(KeyPosition last);
  /// Ends the final page and completes the tree.
  void end_last_page();

  bool complete() const { return complete_; }
  /// Returns the new tree. Requires complete().
  MerkleTree take() { return std::move(tree_); }

 private:
  void take_in(KeyPosition last);

  MerkleTree tree_;
  bool has_read_ = false;  // Whether `read_to_` is valid.
  bool complete_ = false;
  KeyPosition read_to_;
  /// Writes to keys after `read_to_` since the current page was requested.
  std::map<KeyPosition, Digest> written_;
};

}  // namespace kindred
