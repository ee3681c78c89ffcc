#pragma once

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/ports/messages.h"

namespace kindred {

/// Stamps that no dot passes which a partition's copies were told. They are kept on disk, and only
/// for dots so far ahead of the clock that the time of the next start would not be above them
/// (docs/design/read-modify-writes.md).
class ToldCeilings {
 public:
  /// Keys with a ceiling of their own. One more raises that of all keys.
  static constexpr size_t kKeysMax = 256;

  bool empty() const { return stamps_.empty(); }
  /// The highest stamp that the key may be told.
  Stamp of_key(uint64_t key_hash) const {
    return std::max(stamp_of(ToldCeiling::kAllKeys), stamp_of(key_hash));
  }
  void raise(const ToldCeiling& ceiling) {
    const bool has_room = stamps_.size() < kKeysMax || stamps_.contains(ceiling.key_hash);
    Stamp& stamp = stamps_[has_room ? ceiling.key_hash : ToldCeiling::kAllKeys];
    stamp = std::max(stamp, ceiling.stamp);
  }
  /// Those that the clock has not passed yet.
  std::vector<ToldCeiling> above(Stamp now) const {
    std::vector<ToldCeiling> ahead;
    for (const auto& [key_hash, stamp] : stamps_) {
      if (stamp > now) {
        ahead.push_back({key_hash, stamp});
      }
    }
    return ahead;
  }
  void forget_up_to(Stamp now) {
    for (auto next = stamps_.begin(); next != stamps_.end();) {
      next = next->second <= now ? stamps_.erase(next) : next + 1;
    }
  }

 private:
  Stamp stamp_of(uint64_t key_hash) const {
    const auto found = stamps_.find(key_hash);
    return found == stamps_.end() ? 0 : found->second;
  }

  boost::container::flat_map<uint64_t, Stamp> stamps_;  // by key hash
};

}  // namespace kindred
