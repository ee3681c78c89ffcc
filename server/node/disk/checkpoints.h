#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "server/io/background_thread.h"
#include "server/metrics/metrics.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Formats a Unix time as a directory name that sorts chronologically, such as
/// "2026-11-23T03-10-22.042Z".
std::string checkpoint_name_at(uint64_t now_ms);

/// Writes checkpoints of this node's data, for SAVE, BGSAVE and RING BACKUP.
class Checkpoints {
 public:
  using Done = std::function<void(const Result<>&)>;
  struct Sources {
    /// Calls its argument once all pending writes have reached the engines.
    std::function<void(const std::function<void()>&)> after_pending_writes;
    // These return the contents of the files that accompany the engines' data.
    std::function<std::string()> node_record;
    std::function<std::string()> libraries_file;
    std::function<std::string()> scripts_file;  // Called on the checkpoint thread.
  };

  Checkpoints(const NodeContext& context, const StorageLifecycle& storage, Sources sources)
      : context_(context), storage_(storage), sources_(std::move(sources)) {
    note_saved();
  }

  void start_thread() { thread_.emplace(); }
  /// Waits for the queued checkpoints and ends the thread.
  void stop_thread() { thread_.reset(); }

  /// Fails if the engine cannot make checkpoints.
  Result<> check_supported() const;
  /// Creates the directory `target` with a checkpoint of all writes acknowledged so far.
  /// `captured` is called before `done`, as soon as later writes cannot enter the checkpoint.
  void create(
      const std::string& target, const Done& done, const std::function<void()>& captured = [] {});
  /// Queues `task` for the checkpoint thread, and passes its result to `done` on the main thread.
  void run(std::function<Result<>()> task, Done done);
  /// Queues a task that nobody waits for. If it fails, "Could not `action`" is logged.
  void run_or_warn(const std::string& action, std::function<Result<>()> task);
  /// Calls `done` on the main thread when the tasks that are now queued have finished.
  void after_queued_tasks(std::function<void()> done);
  /// Starts the repair of the node's data if `result`, of making or reading a checkpoint, shows
  /// that it is damaged. Otherwise every backup would fail until a scrub found the place.
  void repair_if_damaged(const Result<>& result);
  /// Implements SAVE and BGSAVE, which keep only their latest checkpoint. The error that
  /// `answer` may receive is an error reply.
  void save(bool in_background, const Done& answer);
  const metrics::SaveMetrics& metrics() const { return saves_; }

 private:
  void write_checkpoint(const std::string& target, uint64_t time_ms, const Done& done,
                        const std::function<void()>& captured);
  void create_saved(const std::string& target, const Done& done);
  uint32_t ended_migrations() const;
  void note_saved();
  void save_done(const std::string& target, const Result<>& saved);

  const NodeContext& context_;
  const StorageLifecycle& storage_;
  Sources sources_;
  metrics::SaveMetrics saves_;
  /// Checkpoints are slow, so they have their own thread.
  std::optional<io::BackgroundThread> thread_;
};

}  // namespace kindred::node
