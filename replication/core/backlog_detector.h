#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "replication/base/timing.h"

namespace kindred::core {

/// The numbers of operations that have ever entered and left a queue.
struct QueueCounts {
  uint64_t started = 0;
  uint64_t finished = 0;
};

/// Distinguishes a busy queue from one that keeps up and from one that is stuck, by sampling its
/// counts. See Peers::note_busy().
class BacklogDetector {
 public:
  /// Returns the time between samples, so that several reports fit into the shortest timeout.
  static uint64_t interval_ms(uint32_t request_timeout_ms) {
    return std::clamp<uint64_t>(request_timeout_ms / 20, timing::kTickUs / 1000,
                                timing::kProgressIntervalUs / 1000);
  }

  bool needs_sample(QueueCounts counts) const {
    return counts.finished != counts.started || has_backlog_;
  }
  /// Returns true if, at the last sample, an operation had been waiting since the sample before.
  bool has_backlog() const { return has_backlog_; }

  /// Returns true if the queue had a backlog and has made progress since. `is_working` reports
  /// progress that finishes no operation, such as a compaction that writes are waiting for.
  [[nodiscard]] bool sample(QueueCounts counts, bool is_working) {
    const QueueCounts before = std::exchange(counts_, counts);
    const bool had_backlog = std::exchange(has_backlog_, counts.finished < before.started);
    return had_backlog && (is_working || counts.finished != before.finished);
  }

 private:
  QueueCounts counts_;
  bool has_backlog_ = false;
};

}  // namespace kindred::core
