#include "replication/core/replicas/replica_tree.h"

#include <algorithm>
#include <utility>

namespace kindred::core {

namespace {

// A tree is rebuilt when its leaves hold four times the target number of keys. The new tree is
// sized for kGrowth times the current keys, so rebuilds are rare.
constexpr uint64_t kKeysPerLeafMax = 4 * entropy::MerkleTree::kKeysPerLeaf;
constexpr uint64_t kGrowth = 4;

}  // namespace

Digest tree_digest(const State& state) {
  return state.never_written() ? 0 : std::max<Digest>(digest(state), 1);
}

void ReplicaTree::shape(SlotRange slots) {
  tree_ = entropy::MerkleTree(slots);
  earlier_roots_ = {};
  is_exact_ = true;
  is_unchecked_ = false;
  build_.reset();
}

void ReplicaTree::restore(entropy::MerkleTree&& saved) {
  tree_ = std::move(saved);
  is_exact_ = true;
  is_unchecked_ = true;
  build_.reset();
}

void ReplicaTree::invalidate() {
  earlier_roots_ = {};
  is_exact_ = false;
  is_unchecked_ = false;  // The rebuild makes verification unnecessary.
  build_.reset();
}

bool ReplicaTree::note_fruitless_exchange() {
  const uint64_t root = tree_.root();
  const bool is_again = fruitless_root_ == root;
  fruitless_root_ = root;
  if (!is_again || built_root_ == root || !is_exact_) {
    return false;
  }
  invalidate();
  return true;
}

void ReplicaTree::deepen(uint8_t level_max) {
  if (tree_.keys() == 0 && tree_.level() < level_max) {
    tree_ = entropy::MerkleTree(tree_.slots(), level_max);
  }
}

bool ReplicaTree::fit(uint8_t level_max) {
  const uint8_t suits = entropy::MerkleTree::level_for(tree_.keys() * kGrowth, level_max);
  if (tree_.level() > suits) {
    tree_.fold(suits);
  }
  const bool has_overfull_leaves =
      tree_.level() < level_max && tree_.keys() >> tree_.level() > kKeysPerLeafMax;
  return build_ == nullptr && (!is_exact_ || has_overfull_leaves);
}

void ReplicaTree::begin_build(uint8_t level_max) {
  begin_build_at(entropy::MerkleTree::level_for(tree_.keys() * kGrowth, level_max));
}

void ReplicaTree::begin_build_at(uint8_t level) {
  build_ = std::make_unique<entropy::TreeBuild>(tree_.slots(), level);
}

bool ReplicaTree::finish_check() {
  const entropy::MerkleTree before = std::move(tree_);
  finish_build();
  tree_.fold(before.level());
  return tree_ == before;
}

void ReplicaTree::finish_build() {
  tree_ = build_->take();
  build_.reset();
  is_exact_ = true;
  is_unchecked_ = false;
  built_root_ = tree_.root();
}

}  // namespace kindred::core
