#include "replication/entropy/descent.h"

#include <algorithm>
#include <utility>

namespace kindred::entropy {

namespace {

// If a subtree has at most this many keys, its keys are compared directly instead of descending
// further. A child hash costs 8 bytes on the wire and a listed key about 30.
constexpr uint64_t kListedKeys = 16;
// Each request descends this many tree levels, which gives 16 descendants per node.
constexpr uint8_t kLevelsDown = 4;
// The first request below the root descends this many levels.
constexpr uint8_t kLevelsDownFromTop = 6;
// The number of tree nodes expanded per request at the start. Requests stay small until a first
// sample of leaves shows whether descending is worthwhile.
constexpr size_t kSampleNodes = 16;
constexpr size_t kBatchNodes = MerkleDescent::kNodesMax >> kLevelsDown;
constexpr size_t kSampleLeavesMin = 64;

}  // namespace

/// Returns whether to list a node's keys instead of expanding it. That is the case if it has no
/// children or few keys, or if either replica is empty.
bool MerkleDescent::is_leaf(const MerkleTree& mine, Node node) const {
  const uint64_t keys = std::max(mine.keys(), their_keys_);
  return assumes_all_differ_ || node.level >= std::min(mine.level(), their_level_) ||
         keys >> node.level <= kListedKeys || mine.keys() == 0 || their_keys_ == 0;
}

void MerkleDescent::list(Node node) {
  if (!runs_.empty() && runs_.back().level == node.level && runs_.back().last + 1 == node.index) {
    runs_.back().last = node.index;
  } else {
    runs_.push_back(Run{node.level, node.index, node.index});
  }
}

const TreeNodesQuery* MerkleDescent::next(const MerkleTree& mine) {
  if (is_asking_) {
    return nullptr;
  }
  asked_.nodes.clear();
  if (!has_root_) {
    asked_.level = 0;
    asked_.nodes.push_back(0);
  } else {
    while (!open_.empty() && is_leaf(mine, open_.back())) {
      list(open_.back());
      open_.pop_back();
    }
    ask_children(std::min(mine.level(), their_level_));
  }
  if (asked_.nodes.empty()) {
    return nullptr;
  }
  is_asking_ = true;
  return &asked_;
}

void MerkleDescent::ask_children(uint8_t leaf_level) {
  if (open_.empty()) {
    return;
  }
  const uint8_t level = open_.back().level;
  const uint8_t down = std::min<uint8_t>(level == 0 ? kLevelsDownFromTop : kLevelsDown,
                                         static_cast<uint8_t>(leaf_level - level));
  const size_t batch = has_sample_ ? kBatchNodes : kSampleNodes;
  asked_.level = static_cast<uint8_t>(level + down);
  for (size_t i = 0; i < batch && !open_.empty() && open_.back().level == level; ++i) {
    const uint32_t first = open_.back().index << down;
    open_.pop_back();
    for (uint32_t child = 0; child < uint32_t{1} << down; ++child) {
      asked_.nodes.push_back(first + child);
    }
  }
}

bool MerkleDescent::answer(const MerkleTree& mine, const TreeNodesResult& theirs) {
  if (!is_asking_ || theirs.hashes.size() != asked_.nodes.size() || asked_.level > mine.level() ||
      asked_.level > theirs.leaf_level || theirs.leaf_level > MerkleTree::kLevelMax) {
    return false;
  }
  is_asking_ = false;
  has_root_ = true;
  their_level_ = theirs.leaf_level;
  their_keys_ = theirs.keys;
  size_t differing = 0;
  // Push in reverse, so that nodes are expanded and ranges are reported in key order.
  for (size_t i = asked_.nodes.size(); i-- > 0;) {
    if (mine.node(asked_.level, asked_.nodes[i]) != theirs.hashes[i]) {
      open_.push_back(Node{asked_.level, asked_.nodes[i]});
      ++differing;
    }
  }
  if (asked_.level == std::min(mine.level(), their_level_) && asked_.level > 0) {
    has_sample_ = true;
    assumes_all_differ_ = assumes_all_differ_ || (asked_.nodes.size() >= kSampleLeavesMin &&
                                                  differing * 2 > asked_.nodes.size());
  }
  return true;
}

void MerkleDescent::join_spans(const MerkleTree& mine, uint64_t gap_keys) {
  constexpr size_t kFewRuns = 3;
  if (runs_.size() <= kFewRuns) {
    return;
  }
  const uint64_t keys = std::max(mine.keys(), their_keys_);
  for (const Run& run : std::exchange(runs_, {})) {
    if (!runs_.empty() && runs_.back().level == run.level && runs_.back().last < run.first &&
        ((run.first - runs_.back().last) * keys >> run.level) <= gap_keys) {
      runs_.back().last = run.last;
    } else {
      runs_.push_back(run);
    }
  }
}

std::optional<KeySpan> MerkleDescent::take_span(const MerkleTree& mine) {
  if (runs_.empty()) {
    return std::nullopt;
  }
  const Run run = runs_.front();
  runs_.pop_front();
  return mine.span_of(run.level, run.first, run.last);
}

}  // namespace kindred::entropy
