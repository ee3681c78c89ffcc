#pragma once

#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "server/transfer/follow/import_target.h"
#include "server/transfer/follow/live_import.h"
#include "server/transfer/follow/replica_link.h"

namespace kindred::transfer {

/// Moves what a ReplicaLink receives into the target, and shows the progress. The target changes
/// only during calls of this class. Not thread-safe.
class Follower {
 public:
  Follower(const FollowOptions& options, ImportTarget& target, FollowOperator& user,
           ImportStatus& status);

  /// Waits until the source answers, and switches to the link's newest feed. Returns whether that
  /// feed begins with a snapshot, which must be loaded next.
  bool attach();
  /// Returns false if the import has failed, or the source has started another feed.
  bool is_attached();
  /// Replaces the imported data by the snapshot.
  void load_snapshot();
  /// Applies one batch that ends at or before the offset `limit`, or waits briefly for input.
  /// Returns whether the batch was full.
  bool advance(uint64_t limit = UINT64_MAX);
  /// Applies the stream up to exactly `position`. Returns false if the source's history has
  /// changed.
  bool catch_up(const StreamPosition& position);

  /// Returns how long ago a write was applied that cannot have been caused by expiry.
  std::chrono::steady_clock::duration quiet_time() const {
    return std::chrono::steady_clock::now() - last_write_;
  }
  /// Discards the rest of the received stream, and returns the number of such writes in it.
  uint64_t count_late_writes();

  void show(std::string_view phase, uint64_t keys = 0);

 private:
  void poll_link();
  /// Applies a batch, and adapts the size of the next to the target's speed.
  void apply(ChangeBatch batch, const StreamPosition& end);
  void show();
  void measure_lag();

  ImportTarget& target_;
  FollowOperator& user_;
  ImportStatus& status_;
  ReplicaLink link_;
  ReplicaLink::State link_state_;
  std::shared_ptr<Feed> feed_;
  std::optional<BatchReader> reader_;
  size_t batch_size_ = kBatchChangesMin;
  std::chrono::steady_clock::time_point last_write_;
  /// Offsets that have not been applied, and the last measurement before each arrived.
  std::deque<std::pair<uint64_t, std::chrono::steady_clock::time_point>> arrivals_;
  std::chrono::steady_clock::time_point measured_ = std::chrono::steady_clock::now();
  FollowProgress progress_;
};

}  // namespace kindred::transfer
