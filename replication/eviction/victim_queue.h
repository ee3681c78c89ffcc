#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "replication/eviction/access_table.h"
#include "replication/eviction/candidates.h"

namespace kindred::eviction {

/// Applies the eviction policy. It ranks a sample of the candidates, and queues the coldest ones by
/// partition, so that consecutive evictions share a log entry.
class VictimQueue {
 public:
  /// The arguments must outlive the queue.
  VictimQueue(core::ShardCore& core, const AccessTable& accesses, Candidates& candidates)
      : core_(core), accesses_(accesses), candidates_(candidates), random_(core.ports.random()) {}

  /// Chooses new victims if the queue is empty or old. Returns false if it finds none.
  bool refill(Now now);
  /// Returns the highest rank among the victims that were last chosen, or kNoRank if none is left.
  Rank rank() const { return queue_.empty() ? kNoRank : rank_; }
  /// Removes the next victim from the candidates and returns it. Keys that have been used since
  /// they were chosen are skipped. Returns nullopt if the queue is empty.
  std::optional<Candidate> pop(Now now);

 private:
  struct Victim {
    Rank rank = 0;
    uint64_t key_hash = 0;
    uint16_t partition = 0;
  };

  void sample(size_t count, Now now);
  Rank rank_of(const Candidate& candidate, uint64_t now_ms) const;
  bool is_available(const Candidate& candidate) const;

  core::ShardCore& core_;
  const AccessTable& accesses_;
  Candidates& candidates_;
  RandomSequence random_;
  std::vector<Victim> queue_;  // The next victim is last.
  Rank rank_ = kNoRank;
  uint64_t salt_ = 0;  // Determines the random ranks and the order of partitions.
  uint64_t stale_at_us_ = 0;
  size_t stale_at_size_ = 0;  // Victims are also chosen again if the index outgrows this size.
  uint64_t retry_at_us_ = 0;
};

}  // namespace kindred::eviction
