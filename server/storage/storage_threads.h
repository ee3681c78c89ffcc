#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/ports/ports.h"
#include "server/storage/held_writes.h"
#include "server/storage/large_writer.h"
#include "server/storage/range_scan.h"
#include "server/storage/split_records.h"
#include "server/storage/write_group.h"

namespace kindred {

/// A point read or range read that a worker submits to its storage threads.
struct StorageRead {
  StoreToken token = 0;
  std::string stored_key;        // The engine key of a point read.
  uint64_t key_hash = 0;         // The key's hash, used to verify the checksum.
  std::vector<RangeRead> range;  // Holds one element for a range read, otherwise empty.
};

/// The record that the engine holds for a key after rejecting a write to it.
struct CurrentRecord {
  bool known = false;  // False if the engine could not be read.
  bool found = false;
  std::string record;
};

/// The result of a read, a group of writes or a health probe.
struct StorageResult {
  enum class Kind : uint8_t { kWrites, kLarge, kLoad, kLongLoad, kRange, kProbe };
  Kind kind = Kind::kWrites;
  bool ok = false;
  plugins::Status status;  // The status of a read, or for kProbe the engine's current write status.
  /// If writes were rejected, the record that the engine still holds for each of their keys.
  std::vector<CurrentRecord> shown;
  const GroupedWrite* large = nullptr;  // The completed write, for kLarge.
  bool found = false;                   // True if a kLoad found its key.
  StoreToken token = 0;
  std::string stored_key;  // The engine key, for kLoad and kLongLoad.
  std::string record;      // The record that was read.
  /// Used instead of `record` for a large record whose checksum has been verified.
  CheckedRecord checked;
  /// Used instead of `record` for a collection with at least kHugeElements elements.
  std::shared_ptr<const Collection> huge;
  /// The element count if the key is a huge collection, otherwise 0. It is set both in the
  /// kLongLoad result that announces the slow load and in the final kLoad result.
  uint64_t elements = 0;
  RangeContent content;  // The page of records, for kRange.
};

/// The threads that perform blocking engine calls for one worker: a writer that applies each group
/// of writes as one batch, a writer for large records, and several readers. A group's range reads
/// run after its writes.
/// After a write error, the engine is probed with exponential backoff until it recovers. Both the
/// error and the recovery are reported as kProbe results.
/// Create and stop this object on the worker thread.
class StorageThreads {
 public:
  /// `engine` must outlive this object. The threads call `wake` when results are ready. `probes`
  /// enables test writes that detect recovery from a storage error. It must be false if such an
  /// error could lose acknowledged writes. `held` is non-null if the node started with an
  /// unwritable disk, in which case the test writes start immediately.
  StorageThreads(plugins::Engine& engine, unsigned readers, std::function<void()> wake, bool probes,
                 HeldWrites* held = nullptr);
  ~StorageThreads();
  StorageThreads(const StorageThreads&) = delete;
  StorageThreads& operator=(const StorageThreads&) = delete;

  void set_partitions(const KeyPartitions& partitions);
  /// Queues the reads and empties `loads`.
  void submit(std::vector<StorageRead>* loads);
  /// Queues a group of writes, which must not be modified until its result arrives. Groups complete
  /// in submission order.
  void submit(WriteGroup* group);
  /// Queues large records to be written individually. Each must not change until its result
  /// arrives.
  void submit(const std::vector<const GroupedWrite*>& large) { large_writer_.submit(large); }
  /// Waits until all submitted large records have been written.
  void finish_large() { large_writer_.finish(); }
  /// Waits until all groups are written and all write results are published. Must not run
  /// concurrently with submit().
  void finish_groups();
  /// Replaces `results` with the available results, in completion order.
  void take_results(std::vector<StorageResult>* results);
  /// Permanently disables the test writes that detect recovery from a storage error. Errors are
  /// still reported.
  void stop_probing() { probes_.store(false, std::memory_order_relaxed); }
  /// Completes all submitted reads and writes, and then stops the threads.
  void stop();

 private:
  void write_loop();
  void read_loop();
  void apply(WriteGroup* group);
  void write_large(const GroupedWrite& write);
  void publish_large_result(const GroupedWrite& write, const plugins::Status& status);
  void gather(const WriteGroup& group);
  void note_refusal(const plugins::Status& status);
  void probe();
  plugins::Status write(plugins::Durability durability);
  bool may_probe() const;
  CurrentRecord look_up(std::string_view stored_key);
  void publish(std::vector<StorageResult>* results);
  void queue_range_reads(std::vector<PendingRangeRead>* ranges);
  /// Performs a read. Returns nullopt if a range read paused and must be requeued.
  std::optional<StorageResult> read(StorageRead& asked);
  void read_huge(uint64_t elements, StorageResult* result);
  bool has_to_sweep() const;

  plugins::Engine& engine_;
  SplitRecords* const split_ = dynamic_cast<SplitRecords*>(&engine_);
  const std::function<void()> wake_;

  std::mutex write_mutex_;
  std::condition_variable write_ready_;
  std::condition_variable write_idle_;
  bool is_writing_ = false;
  std::vector<WriteGroup*> groups_;
  struct LargeDone {
    const GroupedWrite* write = nullptr;
    plugins::Status status;
  };
  std::vector<LargeDone> large_done_;
  bool stopping_writes_ = false;

  std::mutex read_mutex_;
  std::condition_variable read_ready_;
  std::deque<StorageRead> reads_;
  KeyPartitions partitions_;
  bool stopping_reads_ = false;
  size_t busy_readers_ = 0;
  std::chrono::steady_clock::time_point read_begun_;  // The start time of the most recent read.

  std::mutex result_mutex_;
  std::vector<StorageResult> results_;

  using Clock = std::chrono::steady_clock;
  std::atomic<bool> probes_;
  HeldWrites* const held_;
  /// True while the disk has been unwritable since startup. No write has been accepted, so none can
  /// have been lost, and automatic recovery is allowed even if `probes_` is false.
  bool is_waited_for_;
  plugins::WriteBatch batch_;  // Only the writer thread uses this batch and the probe state below.
  plugins::StatusCode fault_ = plugins::StatusCode::kOk;
  std::optional<Clock::time_point> probe_at_;
  Clock::time_point recovered_at_;
  std::chrono::milliseconds backoff_{0};
  std::thread writer_;
  LargeWriter large_writer_{[this](const GroupedWrite& write) { write_large(write); }};
  std::vector<std::thread> readers_;
};

}  // namespace kindred
