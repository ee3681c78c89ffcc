#pragma once

#include <map>
#include <random>

#include "replication/entropy/tree.h"

namespace kindred::entropy_test {

inline constexpr SlotRange kSlots{1024, 1087};

/// A model of a replica that holds only the digest of each key and the Merkle tree over them.
class TestReplica {
 public:
  explicit TestReplica(SlotRange slots = kSlots, uint8_t level = entropy::MerkleTree::kLevelMin)
      : tree_(slots, level) {}

  void write(entropy::KeyPosition key, Digest digest) {
    tree_.update(key, digest_of(key), digest);
    if (digest == 0) {
      digests_.erase(key);
    } else {
      digests_[key] = digest;
    }
  }
  Digest digest_of(entropy::KeyPosition key) const {
    auto it = digests_.find(key);
    return it == digests_.end() ? 0 : it->second;
  }
  /// Brings the tree to the level that suits the keys, as a rebuild does.
  void fit(uint8_t level_max = entropy::MerkleTree::kLevelMax) {
    tree_ = built(entropy::MerkleTree::level_for(digests_.size(), level_max));
  }
  entropy::MerkleTree built(uint8_t level) const {
    entropy::MerkleTree tree(tree_.slots(), level);
    for (const auto& [key, digest] : digests_) {
      tree.update(key, 0, digest);
    }
    return tree;
  }
  const std::map<entropy::KeyPosition, Digest>& digests() const { return digests_; }
  entropy::MerkleTree& tree() { return tree_; }
  const entropy::MerkleTree& tree() const { return tree_; }

 private:
  entropy::MerkleTree tree_;
  std::map<entropy::KeyPosition, Digest> digests_;
};

inline entropy::KeyPosition random_key(std::mt19937_64& random, SlotRange slots = kSlots) {
  const uint64_t width = uint64_t{slots.last} - slots.first + 1;
  return {static_cast<SlotIndex>(slots.first + random() % width), random()};
}

inline Digest random_digest(std::mt19937_64& random) {
  return random() | 1;
}

}  // namespace kindred::entropy_test
