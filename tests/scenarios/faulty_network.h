#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <random>

#include "replication/ring/ring.h"

namespace kindred {

/// A seeded network between nodes 1 to 7 that loses, duplicates, reorders and partitions messages.
class FaultyNetwork {
 public:
  explicit FaultyNetwork(uint64_t seed) : random_(seed) {}

  uint64_t below(uint64_t end) { return random_() % end; }
  uint64_t now_ms() const { return now_ms_; }
  /// Ends losses and partitions. Messages are still reordered.
  void heal() { is_healed_ = true; }
  /// Runs `task` during the next advance().
  void post(const std::function<void()>& task) { pending_.emplace(now_ms_, task); }

  void send(NodeId from, NodeId to, const std::function<void()>& deliver) {
    const bool is_partitioned = (sides_ >> from & 1) != (sides_ >> to & 1);
    if (!is_healed_ && (is_partitioned || below(5) == 0)) {
      return;
    }
    pending_.emplace(now_ms_ + 1 + below(200), deliver);
    if (!is_healed_ && below(10) == 0) {
      pending_.emplace(now_ms_ + 1 + below(5000), deliver);
    }
  }

  void advance(uint64_t ms) {
    now_ms_ += ms;
    if (below(5000) < ms) {
      sides_ = below(2) == 0 ? 0 : below(256);
    }
    while (!pending_.empty() && pending_.begin()->first <= now_ms_) {
      pending_.extract(pending_.begin()).mapped()();
    }
  }

 private:
  std::mt19937_64 random_;
  uint64_t now_ms_ = 100'000;
  uint64_t sides_ = 0;  // Bit n says which side of the partition node n is on.
  bool is_healed_ = false;
  std::multimap<uint64_t, std::function<void()>> pending_;
};

}  // namespace kindred
