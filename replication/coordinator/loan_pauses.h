#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>

#include "replication/ports/ports.h"

namespace kindred {

/// Why a batch did not run on a loan.
enum class LoanFailure : uint8_t {
  kRefused,  // mostly because another node wants the key
  kTooLarge,
  kTooLate,  // no answer came in time
};

/// For which keys, and of which nodes, no loan is asked for a while, as the last one failed. One
/// shard's, on its thread.
class LoanPauses {
 public:
  bool allows(uint64_t key_hash, NodeId lender, Now now) const {
    const OfKey& key = keys_[key_hash % keys_.size()];
    const auto slow = lenders_.find(lender);
    return (key.hash != key_hash || key.until_us <= now.mono_us) &&
           (slow == lenders_.end() || slow->second.until_us <= now.mono_us);
  }

  void note_granted(NodeId lender) { lenders_.erase(lender); }
  /// A lender that is late time after time is far away: it is asked ever more seldom.
  void note_failed(uint64_t key_hash, NodeId lender, LoanFailure why, Now now) {
    keys_[key_hash % keys_.size()] = {
        key_hash, now.mono_us + (why == LoanFailure::kTooLarge ? kLongUs : kShortUs)};
    if (why != LoanFailure::kTooLate) {
      return;
    }
    if (OfLender& slow = lenders_[lender]; slow.until_us <= now.mono_us) {
      slow.pause_us = std::clamp(4 * slow.pause_us, kShortUs, kLongUs);
      slow.until_us = now.mono_us + slow.pause_us;
    }
  }

 private:
  static constexpr uint64_t kShortUs = 1'000'000;
  static constexpr uint64_t kLongUs = 600'000'000;

  struct OfKey {
    uint64_t hash = 0;
    uint64_t until_us = 0;
  };
  struct OfLender {
    uint64_t pause_us = 0;
    uint64_t until_us = 0;
  };

  std::array<OfKey, 1024> keys_{};  // one that is driven out costs a trip
  std::map<NodeId, OfLender> lenders_;
};

}  // namespace kindred
