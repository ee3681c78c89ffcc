#pragma once

#include <cstdint>

#include "replication/ring/mix.h"

namespace kindred::eviction {

/// Expands a seed into well-mixed numbers, because ShardPorts::random() is too slow to call for
/// every access.
class RandomSequence {
 public:
  explicit RandomSequence(uint64_t seed) : position_(seed) {}

  uint64_t next() { return ring_detail::mix(++position_); }
  /// `bound` must not be 0.
  uint64_t below(uint64_t bound) { return next() % bound; }

 private:
  uint64_t position_;
};

}  // namespace kindred::eviction
