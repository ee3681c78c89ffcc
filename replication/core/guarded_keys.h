#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <unordered_map>

#include "replication/ports/messages.h"

namespace kindred {

/// The keys that transactions may be about to write, on which the owners still vote
/// (docs/design/transactions.md). One shard's, on its thread.
class GuardedKeys {
 public:
  struct Guard {
    Dot dot;  // the transaction's
    SlotIndex slot = 0;
    Epoch epoch = 0;
    bool is_overdue = false;  // the vote takes longer than a round trip should
  };

  void add(uint64_t key_hash, const Guard& guard) { guards_.emplace(key_hash, guard); }
  void remove(uint64_t key_hash, const Dot& dot) {
    if (const auto place = place_of(key_hash, dot); place != guards_.end()) {
      guards_.erase(place);
    }
  }
  void mark_overdue(uint64_t key_hash, const Dot& dot) {
    if (const auto place = place_of(key_hash, dot); place != guards_.end()) {
      place->second.is_overdue = true;
    }
  }

  bool empty() const { return guards_.empty(); }
  bool contains_any(std::span<const KeyRef> keys) const {
    return !empty() && std::any_of(keys.begin(), keys.end(), [this](const KeyRef& key) {
      return guards_.contains(key.hash);
    });
  }
  /// The key's guard for a transaction of that actor; null: none.
  const Guard* find(uint64_t key_hash, ActorId actor) const {
    const auto [begin, end] = guards_.equal_range(key_hash);
    const auto place = std::find_if(
        begin, end, [actor](const auto& one) { return one.second.dot.actor == actor; });
    return place == end ? nullptr : &place->second;
  }
  template <typename Predicate>
  bool any_of(Predicate holds) const {
    return std::any_of(guards_.begin(), guards_.end(),
                       [&holds](const auto& one) { return holds(one.second); });
  }

 private:
  using Guards = std::unordered_multimap<uint64_t, Guard>;  // by key hash: a collision only waits

  Guards::iterator place_of(uint64_t key_hash, const Dot& dot) {
    const auto [begin, end] = guards_.equal_range(key_hash);
    const auto place =
        std::find_if(begin, end, [&dot](const auto& one) { return one.second.dot == dot; });
    return place == end ? guards_.end() : place;
  }

  Guards guards_;
};

}  // namespace kindred
