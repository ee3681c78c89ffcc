#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <string_view>

#include "plugins/api/engine.h"
#include "server/storage/held_writes.h"
#include "server/storage/paged/page_collector.h"
#include "server/storage/store_executor.h"
#include "server/storage/writes/write_group.h"

namespace kindred::storage {

/// The result of reading a key from the engine.
struct StoredRecord {
  /// A missing key is not an error. Its record is empty, which decodes as never written.
  plugins::Status status = {};
  Value bytes = {};
  bool is_verified = false;  // True if the checksum of a large record is known to be valid.
};

/// Reads a record on a thread that may use the engine. The large records of a non-blocking engine
/// are shared instead of copied.
StoredRecord read_stored(plugins::Engine& engine, std::string_view stored_key);

/// Turns a store's writes into engine batches, and has its executor apply them.
///
/// After a write error, a blocking engine is probed with exponential backoff until it recovers, and
/// both the error and the recovery are reported. A non-blocking engine only fails single writes,
/// because a full memory engine recovers through the deletions that it still accepts.
class StorageWriter {
 public:
  /// Holds the index of each rejected or cancelled write, with the record that the engine has for
  /// its key.
  using Refusals = std::map<size_t, StoredRecord>;
  // These two callbacks run from StoreExecutor::deliver().
  using Done = std::function<void(const Refusals&, StoreClient&)>;
  using StatusChanged = std::function<void(const plugins::Status&, StoreClient&)>;

  /// `probes` enables test writes that detect recovery from a storage error. It must be false if
  /// such an error could lose acknowledged writes. `held` is non-null if the node started with an
  /// unwritable disk, in which case the test writes start immediately. The executor must be stopped
  /// before this object is destroyed.
  StorageWriter(plugins::Engine& engine, StoreExecutor& executor, PageCollector& collector,
                bool probes, HeldWrites* held, StatusChanged status_changed);

  /// Applies an encoded write during the call. The executor must be inline.
  [[nodiscard]] bool write_now(const GroupedWrite& write);
  /// Queues a group of writes, which must not be modified until `done` is called.
  void submit(const WriteGroup& group, Done done);
  /// Queues a large write, which must not be modified until `done` is called.
  void submit_large(const GroupedWrite& write, Done done);
  /// Runs a round of the page collector in the background, unless one is running.
  void collect();
  /// Permanently disables the test writes that detect recovery from a storage error. Errors are
  /// still reported.
  void stop_probing() { probes_.store(false, std::memory_order_relaxed); }

 private:
  using Clock = std::chrono::steady_clock;

  template <typename Attempt>
  plugins::Status write_by(const Attempt& attempt);
  plugins::Status apply(const plugins::WriteBatch& batch, plugins::Durability durability);
  bool frees_space(const plugins::Status& status);
  bool collect_some();

  // The methods below run as jobs of the writer, or inline.
  void add_to_batch(const GroupedWrite& write);
  plugins::Status apply_batch(plugins::Durability durability);
  Refusals write_group(const WriteGroup& group);
  void record_write_error(const plugins::Status& status);
  void report_status(const plugins::Status& status);
  bool may_probe() const;
  void schedule_probe(std::chrono::milliseconds backoff);
  void probe();

  plugins::Engine& engine_;
  StoreExecutor& executor_;
  PageCollector& collector_;
  HeldWrites* const held_;
  const StatusChanged status_changed_;
  std::atomic<bool> probes_;
  std::atomic<bool> is_collecting_{false};
  Clock::time_point collect_at_;  // Only collect_some() uses this.

  // Only the writer uses the members below.
  plugins::WriteBatch batch_;
  /// True while the disk has been unwritable since startup. No write has been accepted, so none can
  /// have been lost, and automatic recovery is allowed even if `probes_` is false.
  bool is_unwritable_since_start_;
  plugins::StatusCode fault_ = plugins::StatusCode::kOk;
  bool is_probing_ = false;
  Clock::time_point recovered_at_;
  std::chrono::milliseconds backoff_{0};
};

}  // namespace kindred::storage
