#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>

#include "replication/entropy/tree.h"

namespace kindred::core {

/// Returns the digest that represents the state in the Merkle tree. It is 0 only for a key that was
/// never written.
[[nodiscard]] Digest tree_digest(const State& state);

/// The Merkle tree of one replica. The tree can be rebuilt while the replica keeps serving
/// requests.
class ReplicaTree {
 public:
  /// Initialises an empty tree for the given hash slots. Call this first.
  void shape(SlotRange slots);
  bool is_shaped() const { return tree_.level() != 0; }

  void change(entropy::KeyPosition key, Digest before, Digest after) {
    tree_.update(key, before, after);
    if (build_ != nullptr) {
      build_->note(key, before, after);
    }
  }
  /// Adds the current root hash to earlier_roots(), in place of the oldest one.
  void remember_root() { earlier_roots_[next_root_++ % earlier_roots_.size()] = tree_.root(); }
  /// Returns recent root hashes, or 0 in unused places. This replica holds every write of another
  /// one whose root hash is among them.
  const auto& earlier_roots() const { return earlier_roots_; }
  void prefetch(entropy::KeyPosition key) const {
    if (is_shaped()) {
      tree_.prefetch(key);
    }
  }
  /// Marks the tree as needing a rebuild, because the data may have changed without a call to
  /// change().
  void invalidate();
  /// Records that anti-entropy found different trees but no differing key. If this happens twice
  /// with the same root hash, one of the two trees is wrong. This tree is then marked for a
  /// rebuild, unless it has not changed since it was last rebuilt. Returns true if it was marked.
  [[nodiscard]] bool note_fruitless_exchange();
  /// Empties the tree after the replica was emptied or removed.
  void reset() { shape(tree_.slots()); }

  /// Gives an empty tree its maximum depth, in preparation for adding many keys before the next
  /// fit().
  void deepen(uint8_t level_max);

  /// Installs a tree that was saved at shutdown. is_unchecked() is true until the tree has been
  /// verified against storage or rebuilt.
  void restore(entropy::MerkleTree&& saved);
  bool is_unchecked() const { return is_unchecked_; }
  /// Asks for another verification, unless the tree is empty or will be rebuilt anyway.
  void request_check() { is_unchecked_ = is_unchecked_ || (is_exact_ && tree_.keys() != 0); }
  /// Starts building a second tree from storage, in order to verify the current one.
  void begin_check() { begin_build_at(tree_.level()); }
  /// Replaces the tree with the one that begin_check() started. Returns false if they differed.
  [[nodiscard]] bool finish_check();

  /// Returns true if the tree matches the replica's data, and false if it needs a rebuild.
  bool is_exact() const { return is_exact_; }
  /// Shrinks the tree if it is too deep for its number of keys. Returns true if a rebuild should
  /// start, because the tree may be wrong or has too many keys per leaf.
  [[nodiscard]] bool fit(uint8_t level_max);

  /// Starts a rebuild at a depth that suits the number of keys. finish_build() completes it, and
  /// invalidate() cancels it.
  void begin_build(uint8_t level_max);
  /// Starts a rebuild at the given depth, for a replica whose number of keys is unknown.
  void begin_build_at(uint8_t level);
  entropy::TreeBuild* building() { return build_.get(); }
  /// Replaces the tree with the completed rebuild.
  void finish_build();
  void abandon_build() { build_.reset(); }

  const entropy::MerkleTree& tree() const { return tree_; }
  size_t bytes() const { return tree_.bytes(); }

 private:
  entropy::MerkleTree tree_;
  bool is_exact_ = true;
  bool is_unchecked_ = false;
  std::unique_ptr<entropy::TreeBuild> build_;
  /// The root hash at the last anti-entropy exchange that found no differing key.
  std::optional<uint64_t> fruitless_root_;
  std::optional<uint64_t> built_root_;  // The root hash when the tree was last built from storage.
  std::array<uint64_t, 16> earlier_roots_{};
  uint8_t next_root_ = 0;
};

}  // namespace kindred::core
