#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <vector>

#include "server/io/background_thread.h"
#include "server/node/cluster/health_host.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Guards the disk reserve, and has the engine return the space of deleted data to the file system.
/// See docs/design/storage.md. Use it on the main thread.
class DiskSpace {
 public:
  using Done = std::function<void(Result<>)>;

  DiskSpace(const NodeContext& context, StorageLifecycle& storage, HealthHost& health)
      : context_(context), storage_(storage), health_(health) {}

  /// Call this once the workers have their shards, and before they receive data from peers.
  void start();
  /// Cancels a compaction. Call this before the engine is closed.
  void stop();
  /// Implements RING COMPACT. The compaction covers all data that has been deleted so far.
  void compact(Done done);

 private:
  /// The sizes of one worker's data, or of all workers together.
  struct Usage {
    uint64_t live_bytes = 0;
    uint64_t deleted_bytes = 0;  // Since the node started.
    bool is_erasing = false;     // Flushed records or the pages of deleted keys remain.
  };

  void check_free_space();
  void set_deleting_only(bool is_on);
  void sample_usage();
  bool is_compaction_due(const Usage& usage) const;
  void start_compaction();
  void finish_compaction(const plugins::Status& status, const std::vector<Done>& requests);

  const NodeContext& context_;
  StorageLifecycle& storage_;
  HealthHost& health_;
  std::atomic<uint64_t> engine_bytes_ = 0;
  bool uses_reserve_ = false;
  uint64_t full_until_us_ = 0;
  bool is_deleting_only_ = false;
  /// A node that returns from deleting only must catch up, and may use the disk down to this.
  uint64_t free_bytes_min_ = 0;

  Usage usage_;                   // The previous sample.
  uint64_t compacted_bytes_ = 0;  // Usage::deleted_bytes when the last compaction began.
  /// From this time on, a compaction is due even if nothing has been deleted.
  uint64_t compact_at_us_ = UINT64_MAX;
  uint64_t compaction_began_us_ = 0;
  uint64_t rest_until_us_ = 0;  // No such compaction starts before this time.
  std::vector<Done> requests_;
  std::string last_error_;
  std::atomic<bool> is_stopping_ = false;
  io::Timer space_timer_{context_.workers.main_loop(), [this] { check_free_space(); }};
  /// It is stopped during a compaction.
  io::Timer usage_timer_{context_.workers.main_loop(), [this] { sample_usage(); }};
  std::optional<io::BackgroundThread> thread_;  // Absent if the engine does not use the disk.
};

}  // namespace kindred::node
