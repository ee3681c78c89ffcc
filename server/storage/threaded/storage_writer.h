#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "plugins/api/engine.h"
#include "server/io/background_thread.h"
#include "server/io/cpu_clock.h"
#include "server/storage/held_writes.h"
#include "server/storage/paged/page_collector.h"
#include "server/storage/threaded/storage_readers.h"
#include "server/storage/threaded/write_group.h"

namespace kindred::storage {

/// Performs blocking engine writes for one worker. One thread applies each group of writes as a
/// batch and then passes the group's range reads to the readers. Another writes large records, and
/// a third erases the pages of deleted collections. After a write error, the engine is probed with
/// exponential backoff until it recovers. Both the error and the recovery are reported as kProbe
/// results. Create and stop this object on the worker thread.
class StorageWriter {
 public:
  /// `probes` enables test writes that detect recovery from a storage error. It must be false if
  /// such an error could lose acknowledged writes. `held` is non-null if the node started with an
  /// unwritable disk, in which case the test writes start immediately.
  StorageWriter(plugins::Engine& engine, StorageReaders& readers, StorageResults& results,
                bool probes, HeldWrites* held = nullptr);
  ~StorageWriter() { stop(); }
  StorageWriter(const StorageWriter&) = delete;
  StorageWriter& operator=(const StorageWriter&) = delete;

  /// Queues a group of writes, which must not be modified until its result arrives. Groups complete
  /// in submission order.
  void submit(WriteGroup* group);
  /// Queues a large record, which must not change until its result arrives.
  void submit_large(const GroupedWrite* large);
  /// Runs a round of `collector` in the background, unless one is running.
  void collect(PageCollector& collector);
  /// Waits until all submitted large records have been written.
  void finish_large() { large_writer_.reset(); }
  /// Waits until all groups are written and all write results are published. Must not run
  /// concurrently with submit().
  void finish_groups();
  /// Permanently disables the test writes that detect recovery from a storage error. Errors are
  /// still reported.
  void stop_probing() { probes_.store(false, std::memory_order_relaxed); }
  /// Completes all submitted groups, and then stops the thread that writes them.
  void stop();
  uint64_t cpu_us() const { return clock_.used_us(); }

 private:
  void write_loop();
  void apply(WriteGroup* group);
  void write_large(const GroupedWrite& write);
  void run_round(PageCollector& collector);
  void report_to_writer(const GroupedWrite* write, plugins::Status status);
  void publish_large_result(const GroupedWrite& write, const plugins::Status& status);
  size_t build_batch(const WriteGroup& group, size_t first);
  void record_write_error(const plugins::Status& status);
  void probe();
  plugins::Status write(plugins::Durability durability);
  bool may_probe() const;
  CurrentRecord look_up(std::string_view stored_key);

  plugins::Engine& engine_;
  StorageReaders& readers_;
  StorageResults& results_;

  std::mutex mutex_;
  std::condition_variable ready_;
  std::condition_variable idle_;
  bool is_writing_ = false;
  std::vector<WriteGroup*> groups_;
  struct LargeDone {
    const GroupedWrite* write = nullptr;  // Null for an error of the page collector.
    plugins::Status status;
  };
  std::vector<LargeDone> large_done_;
  std::atomic<bool> is_stopping_{false};
  std::atomic<bool> is_collecting_{false};

  using Clock = std::chrono::steady_clock;
  std::atomic<bool> probes_;
  HeldWrites* const held_;
  /// True while the disk has been unwritable since startup. No write has been accepted, so none can
  /// have been lost, and automatic recovery is allowed even if `probes_` is false.
  bool is_unwritable_since_start_;
  plugins::WriteBatch batch_;  // Only the writer thread uses this batch and the probe state below.
  plugins::StatusCode fault_ = plugins::StatusCode::kOk;
  std::optional<Clock::time_point> probe_at_;
  Clock::time_point recovered_at_;
  std::chrono::milliseconds backoff_{0};
  std::thread writer_;
  const io::CpuClock clock_{writer_.native_handle()};
  std::optional<io::BackgroundThread> large_writer_;  // Started by the first large record.
  Clock::time_point collect_at_;                      // Only the collecting thread uses this.
  std::optional<io::BackgroundThread> collecting_thread_;
};

}  // namespace kindred::storage
