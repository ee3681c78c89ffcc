#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Numbers the changes that bypass the log at one replica, and remembers the latest number for each
/// of a fixed set of hash buckets. A key may appear to have changed later than it did, but never
/// earlier.
class ChangeCounter {
 public:
  void note(uint64_t key_hash) { last_[key_hash % kBuckets] = ++count_; }

  ChangeSummary summary(NodeId node, ActorId actor) const {
    ChangeSummary result{node, actor, count_};
    result.ages.reserve(kBuckets);
    for (const uint64_t last : last_) {
      result.ages.push_back(static_cast<uint8_t>(std::min<uint64_t>(count_ - last, UINT8_MAX)));
    }
    return result;
  }

  /// Returns true if the key has certainly not changed since the count was `count`.
  static bool is_unchanged_since(const ChangeSummary& summary, uint64_t key_hash, uint64_t count) {
    return summary.ages.size() == kBuckets &&
           summary.count <= count + summary.ages[key_hash % kBuckets];
  }

 private:
  static constexpr size_t kBuckets = 127;

  uint64_t count_ = 0;
  std::array<uint64_t, kBuckets> last_{};
};

}  // namespace kindred::atomic
