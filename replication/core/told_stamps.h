#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred {

/// What coordinators told this shard's copies: under which dot each is about to write a key
/// (docs/design/read-modify-writes.md). Kept in memory only, and of a bounded number of keys: what
/// is dropped has to count as told for all keys of its partition.
/// A table of fixed places, as every request on a key looks here: a key may lie in one of a few
/// places side by side, and drives out the one of these that was told the lowest dot.
class ToldStamps {
 public:
  struct Told {
    Dot dot;  // zero: nothing
    NodeId by = 0;
    uint64_t at_us = 0;  // when it was told
    uint16_t partition = 0;
    bool is_awaited = true;
    bool is_loan = false;  // this node has lent the key to `by`
    bool is_given_back = false;

    bool is_lent() const { return is_loan && !is_given_back; }
  };
  /// How long others' looks wait for the write that was told. It comes within a round trip; more
  /// would only delay them where the coordinator is gone.
  static constexpr uint64_t kPatienceUs = 20'000;
  /// How long a lender waits for a borrower that says nothing.
  static constexpr uint64_t kLoanUs = 50'000;

  /// `keys`: how many are remembered at most. Takes no memory before anything was told.
  explicit ToldStamps(size_t keys) : rows_(std::max<size_t>(keys / kPlacesInRow, 1)) {}

  /// Null where nothing was told of the key.
  const Told* find(uint64_t key_hash) const {
    const size_t place = place_of(key_hash);
    return place == kNowhere ? nullptr : &told_[place];
  }
  /// Keeps the higher one of what was told before and `told`. Calls `dropped(partition, stamp)` for
  /// what is forgotten to make room.
  template <typename Dropped>
  void tell(uint64_t key_hash, const Told& told, Dropped dropped) {
    size_t place = place_of(key_hash);
    if (place != kNowhere) {
      told_[place] = told_[place].dot < told.dot ? told : told_[place];
      return;
    }
    hashes_.resize(rows_ * kPlacesInRow);
    told_.resize(rows_ * kPlacesInRow);
    const auto row = told_.begin() + static_cast<std::ptrdiff_t>(row_of(key_hash));
    const auto lowest = std::min_element(
        row, row + kPlacesInRow, [](const Told& a, const Told& b) { return a.dot < b.dot; });
    if (!lowest->dot.is_zero()) {
      dropped(lowest->partition, lowest->dot.stamp);
    }
    *lowest = told;
    hashes_[static_cast<size_t>(lowest - told_.begin())] = key_hash;
  }
  /// The write with that dot has come, or never will: nobody waits for it any more. It stays told:
  /// what was computed below it is refused for ever.
  void settle(uint64_t key_hash, const Dot& dot) {
    const size_t place = place_of(key_hash);
    if (place != kNowhere && told_[place].dot <= dot) {
      told_[place].is_awaited = false;
    }
  }
  /// The write with that dot has come, perhaps not for the last time: a loan for it begins anew.
  void renew_loan(uint64_t key_hash, const Dot& dot, uint64_t now_us) {
    const size_t place = place_of(key_hash);
    if (place != kNowhere && told_[place].is_loan && told_[place].dot == dot) {
      told_[place].at_us = now_us;
    }
  }
  void end_loan(uint64_t key_hash) {
    if (const size_t place = place_of(key_hash); place != kNowhere) {
      told_[place].is_given_back = true;
    }
  }
  bool empty() const { return hashes_.empty(); }

 private:
  static constexpr size_t kPlacesInRow = 8;  // whose hashes fill a cache line

  static constexpr size_t kNowhere = SIZE_MAX;

  size_t row_of(uint64_t key_hash) const { return key_hash % rows_ * kPlacesInRow; }
  size_t place_of(uint64_t key_hash) const {
    if (hashes_.empty()) {
      return kNowhere;
    }
    const size_t row = row_of(key_hash);
    for (size_t place = row; place < row + kPlacesInRow; ++place) {
      if (hashes_[place] == key_hash && !told_[place].dot.is_zero()) {
        return place;
      }
    }
    return kNowhere;
  }

  // By key hash: of two keys with one hash each counts as told what the other was.
  size_t rows_;
  std::vector<uint64_t> hashes_;
  std::vector<Told> told_;  // place by place
};

}  // namespace kindred
