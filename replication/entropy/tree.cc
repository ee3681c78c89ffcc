#include "replication/entropy/tree.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <limits>
#include <numeric>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::entropy {

namespace {

uint64_t xor_of(const uint64_t* begin, const uint64_t* end) {
  return std::accumulate(begin, end, uint64_t{0}, std::bit_xor<>());
}

}  // namespace

MerkleTree::MerkleTree(SlotRange slots, uint8_t level)
    : slots_(slots),
      slot_bits_(static_cast<uint8_t>(
          std::max<int>(1, std::bit_width(static_cast<unsigned>(slots.last - slots.first))))),
      level_(std::clamp(level, kLevelMin, kLevelMax)),
      leaves_(size_t{1} << level_) {}

void MerkleTree::fold(uint8_t level) {
  level = std::max(level, kLevelMin);
  if (level >= level_) {
    return;
  }
  std::vector<uint64_t> folded(size_t{1} << level);
  for (uint32_t i = 0; i < folded.size(); ++i) {
    folded[i] = node(level, i);
  }
  leaves_ = std::move(folded);
  level_ = level;
}

uint64_t MerkleTree::node(uint8_t level, uint32_t index) const {
  KINDRED_ASSERT(level <= level_ && index < uint32_t{1} << level,
                 "The requested Merkle tree node exists.");
  if (level == 0) {
    return root_;
  }
  const size_t width = size_t{1} << (level_ - level);
  const uint64_t* begin = leaves_.data() + index * width;
  return xor_of(begin, begin + width);
}

// If the slot count is not a power of two, some sort keys lie beyond the partition's last slot.
// They map to the end of the partition, so their ranges are empty.
KeyPosition MerkleTree::position_at(uint64_t order, bool is_end) const {
  const uint64_t slot = slots_.first + (order >> (64 - slot_bits_));
  const uint64_t low = is_end ? (uint64_t{1} << slot_bits_) - 1 : 0;
  if (slot > slots_.last) {
    return KeyPosition{slots_.last, ~uint64_t{0}};
  }
  return KeyPosition{static_cast<SlotIndex>(slot), order << slot_bits_ | low};
}

KeySpan MerkleTree::span_of(uint8_t level, uint32_t index) const {
  if (level == 0) {
    return KeySpan{KeyPosition{slots_.first, 0}, KeyPosition{slots_.last, ~uint64_t{0}}};
  }
  const uint64_t width_minus_one = ~uint64_t{0} >> level;
  const uint64_t begin = uint64_t{index} << (64 - level);
  return KeySpan{position_at(begin, false), position_at(begin + width_minus_one, true)};
}

MerkleTree MerkleTree::restored(SlotRange slots, std::vector<uint64_t> leaves, uint64_t keys) {
  KINDRED_ASSERT(std::has_single_bit(leaves.size()), "The number of leaves is a power of two.");
  MerkleTree tree(slots, static_cast<uint8_t>(std::countr_zero(leaves.size())));
  KINDRED_ASSERT(tree.leaves_.size() == leaves.size(), "The number of leaves is in range.");
  tree.leaves_ = std::move(leaves);
  tree.root_ = xor_of(tree.leaves_.data(), tree.leaves_.data() + tree.leaves_.size());
  tree.keys_ = keys;
  return tree;
}

uint8_t MerkleTree::level_for(uint64_t keys, uint8_t level_max) {
  const auto fitting = static_cast<uint8_t>(std::bit_width(keys / kKeysPerLeaf));
  return std::max(kLevelMin, std::min(fitting, level_max));
}

uint8_t MerkleTree::level_max_for(size_t trees, size_t bytes) {
  const size_t leaves = bytes / sizeof(uint64_t) / std::max<size_t>(trees, 1);
  const auto level = static_cast<uint8_t>(leaves == 0 ? 0 : std::bit_width(leaves) - 1);
  return std::clamp(level, kLevelMin, kLevelMax);
}

void TreeBuild::note(KeyPosition key, Digest before, Digest after) {
  if (read_to_ && key <= *read_to_) {
    tree_.update(key, before, after);
  } else {
    written_[key] = after;
  }
}

void TreeBuild::begin_page() {
  written_.clear();
}

void TreeBuild::add(KeyPosition key, Digest digest) {
  if (written_.count(key) == 0) {
    tree_.update(key, 0, digest);
  }
}

void TreeBuild::end_page(KeyPosition last) {
  for (auto it = written_.begin(); it != written_.end() && it->first <= last; ++it) {
    tree_.update(it->first, 0, it->second);
  }
  read_to_ = last;
}

void TreeBuild::end_last_page() {
  end_page(KeyPosition{std::numeric_limits<SlotIndex>::max(), ~uint64_t{0}});
}

}  // namespace kindred::entropy
