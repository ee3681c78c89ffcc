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

/// One read that a worker asks of its storage threads.
struct StorageRead {
  StoreToken token = 0;
  std::string stored_key;        // a load
  uint64_t key_hash = 0;         // of its key
  std::vector<RangeRead> range;  // or one of these
};

/// What a reader finds now that its write is refused.
struct ShownRecord {
  bool known = false;  // the engine told
  bool found = false;
  std::string record;
};

/// What came of a read, of a group of writes, or of a probe.
struct StorageResult {
  enum class Kind : uint8_t { kWrites, kLarge, kLoad, kLongLoad, kRange, kProbe };
  Kind kind = Kind::kWrites;
  bool ok = false;
  plugins::Status status;  // of reads: why not ok. kProbe: what the engine makes of writes now
  std::vector<ShownRecord> shown;       // of writes that failed: write by write
  const GroupedWrite* large = nullptr;  // kLarge
  bool found = false;                   // kLoad
  StoreToken token = 0;
  std::string stored_key;                  // kLoad
  std::string record;                      // as found
  CheckedRecord checked;                   // in its place, where it is large and sound
  std::shared_ptr<const Collection> huge;  // the same, where it is that
  uint64_t elements = 0;  // of a huge record; kLongLoad tells that its load has begun
  RangeContent content;   // kRange
};

/// The threads that may wait for a device, for one worker: one writer, which applies groups of
/// writes, each as one batch, one for large records, and a few readers. A range of a group is read
/// after its writes. Once the engine has refused a batch it is probed, less and less often, until
/// it takes one; that it refuses, and why, and that it is back, comes as a result of a probe. Made
/// and stopped on the worker's thread.
class StorageThreads {
 public:
  /// `engine` outlives this. `wake` is called from the threads when there are results. `probes`:
  /// false where an engine that comes back may have forgotten what it was given. `held`: not null
  /// where the run began on a disk that takes no writes; then the engine is probed at once, and
  /// until it takes one.
  StorageThreads(plugins::Engine& engine, unsigned readers, std::function<void()> wake, bool probes,
                 HeldWrites* held = nullptr);
  ~StorageThreads();
  StorageThreads(const StorageThreads&) = delete;
  StorageThreads& operator=(const StorageThreads&) = delete;

  void set_partitions(const KeyPartitions& partitions);
  /// Takes all of them; `loads` is empty afterwards.
  void submit(std::vector<StorageRead>* loads);
  /// Nobody changes the group until its result is there. Results come in the order of submitting.
  void submit(WriteGroup* group);
  /// Large records, each by itself. Nobody changes one until its result is there.
  void submit(const std::vector<const GroupedWrite*>& large) { large_writer_.submit(large); }
  /// Waits for all of these.
  void finish_large() { large_writer_.finish(); }
  /// The same for groups, and what is told of large records. Nothing is submitted meanwhile.
  void finish_groups();
  /// Replaces `results` by what has finished, in the order of finishing.
  void take_results(std::vector<StorageResult>* results);
  /// For good. Trouble is told as before, its end no more.
  void stop_probing() { probes_.store(false, std::memory_order_relaxed); }
  /// Finishes all that was submitted and ends the threads.
  void stop();

 private:
  void write_loop();
  void read_loop();
  void apply(WriteGroup* group);
  void write_large(const GroupedWrite& write);
  void tell_large(const GroupedWrite& write, const plugins::Status& status);
  void gather(const WriteGroup& group);
  void note_refusal(const plugins::Status& status);
  void probe();
  plugins::Status write(plugins::Durability durability);
  bool may_probe() const;
  ShownRecord look_up(std::string_view stored_key);
  void publish(std::vector<StorageResult>* results);
  void ask_for_ranges(std::vector<RangeAsked>* ranges);
  /// Nothing where a range is to be read on later.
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
  std::chrono::steady_clock::time_point read_begun_;  // the last one

  std::mutex result_mutex_;
  std::vector<StorageResult> results_;

  using Clock = std::chrono::steady_clock;
  std::atomic<bool> probes_;
  HeldWrites* const held_;
  bool is_waited_for_;  // since the run began: nothing was given to the engine that it could forget
  plugins::WriteBatch batch_;  // this and what follows: the writer's
  plugins::StatusCode trouble_ = plugins::StatusCode::kOk;
  std::optional<Clock::time_point> probe_at_;
  Clock::time_point recovered_at_;
  std::chrono::milliseconds backoff_{0};
  std::thread writer_;
  LargeWriter large_writer_{[this](const GroupedWrite& write) { write_large(write); }};
  std::vector<std::thread> readers_;
};

}  // namespace kindred
