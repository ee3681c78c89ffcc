#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

#include "plugins/api/engine.h"
#include "plugins/api/status.h"
#include "protocol/record/large_records.h"
#include "replication/ports/messages.h"
#include "replication/ports/ports.h"
#include "server/storage/paged/engine_page_reader.h"
#include "server/storage/paged/page_collector.h"
#include "server/storage/queue_meter.h"

namespace kindred::storage {

/// Receives completion callbacks from a StateStore. They correspond to the Shard methods with the
/// same names.
class StoreClient {
 public:
  virtual ~StoreClient() = default;
  virtual void stored(StoreToken token, bool ok) = 0;
  /// Reports that the engine rejected a write that loads could already see while it was pending.
  /// `was_acknowledged` is true if store() had already reported success (kDone). `current` is the
  /// state that loads see from now on, or null if that is unknown or a later write is pending. This
  /// is called before stored() for the same write.
  virtual void lost(const KeyRef& key, bool was_acknowledged, const State& lost,
                    const State* current) = 0;
  virtual void loaded(StoreToken token, LoadStatus status, const State& state) = 0;
  virtual void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                          bool done) = 0;
  /// Reports a new reason why the engine rejects writes, or kNone when it has recovered. `text` is
  /// the engine's error message.
  virtual void storage_changed(StorageFault storage_fault, std::string_view text) = 0;
  /// Reports corruption that the engine detected and that affects more than one record.
  virtual void engine_damaged(std::string_view text) = 0;
};

/// Converts an engine read error to a LoadStatus. Corruption becomes kCorrupt, so that the record
/// is quarantined.
inline LoadStatus failed_load(const plugins::Status& status) {
  return status.code == plugins::StatusCode::kCorruption ? LoadStatus::kCorrupt
                                                         : LoadStatus::kFailed;
}

/// Loads and stores key states in an engine. Each worker has one store and uses it only on its own
/// thread. Methods that share a name with ShardPorts have the same contract. Callbacks run only
/// from deliver().
class StateStore {
 public:
  explicit StateStore(plugins::Engine& engine)
      : stored_engine_(engine), page_reader_(engine), collector_(engine, *page_cache_) {}
  virtual ~StateStore() = default;

  [[nodiscard]] virtual LoadStatus try_load(const KeyRef& key, State* state) = 0;
  virtual void load(const KeyRef& key, StoreToken token) = 0;
  [[nodiscard]] virtual StoreStatus store(const KeyRef& key, std::string_view record,
                                          Durability durability, StoreToken token) = 0;
  /// Like store(), but takes ownership of the record to avoid a copy.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): overrides keep the record
  [[nodiscard]] virtual StoreStatus store_owned(const KeyRef& key, Value record,
                                                Durability durability, StoreToken token) {
    return store(key, record.bytes(), durability, token);
  }
  /// Like store(), but takes an unencoded state, so that its large values can be copied on another
  /// thread.
  [[nodiscard]] virtual StoreStatus store_unencoded(const KeyRef& key, const State& state,
                                                    Durability durability, StoreToken token) {
    return store_owned(key, Value::kept(large_records_.encode(key, state)), durability, token);
  }
  /// Like store(), but for the head record of a paged collection, which is stored atomically with
  /// its
  /// changed pages. If it fails later, StoreClient::lost() is always called.
  [[nodiscard]] virtual StoreStatus store_paged(const KeyRef& key, std::string_view head,
                                                pages::PageWrites writes, Durability durability,
                                                StoreToken token) = 0;
  /// Reports that the key's latest write, which was made since the last flush(), has replaced the
  /// head of `file`. The file's pages are erased later.
  virtual void release_file(const KeyRef& key, pages::FileId file) = 0;
  /// Starts a round of collector(), unless one is running.
  virtual void collect_pages() = 0;
  [[nodiscard]] virtual bool is_storing(const KeyRef& /*key*/) { return false; }
  virtual void read_range(const FetchRange& range, StoreToken token) = 0;
  virtual void quarantine(const KeyRef& key) = 0;

  /// Prefetches the data that try_load() will need for these keys. It may do nothing.
  virtual void prefetch(std::span<const KeyRef> keys) = 0;
  /// Submits the operations queued since the last call as one batch. Called once per event loop
  /// iteration.
  virtual void flush() = 0;
  /// Returns true if flush() has postponed writes that no client is waiting for, namely those that
  /// apply or erase committed log entries.
  virtual bool has_deferred_writes() const { return false; }
  /// The worker calls this every kDeferMs while there are such writes, so that none waits forever.
  virtual void age_deferred_writes() {}
  static constexpr uint64_t kDeferMs = 10;
  virtual void checkpoint() {}
  /// Runs the callbacks of completed operations, and returns true if there were any. The callbacks
  /// call into the shard, so this must not be called from inside the shard.
  virtual bool deliver(StoreClient& client) = 0;
  /// Declares that from now on, writes may be acknowledged before they are synced to disk. This
  /// permanently disables automatic recovery from storage errors, because an error may lose such
  /// writes.
  virtual void expect_unsynced() {}
  /// Waits until all writes have reached the engine and drops undelivered results. No operations
  /// may follow.
  virtual void stop() = 0;

  /// Sets the key-to-partition mapping. Must be called before the first range read.
  void set_partitions(const KeyPartitions& partitions) { partitions_ = partitions; }
  /// Returns the cache of large records read in this event loop iteration. flush() clears it.
  record::LargeRecords& large_records() { return large_records_; }
  /// Returns the number of writes that the engine rejected. The count is final after stop().
  uint64_t failed_writes() const { return failed_writes_; }
  /// Returns the cache of this store's pages. Its capacity is 0 until the owner sets it.
  pages::PageCache& page_cache() { return *page_cache_; }
  const EnginePageReader& page_reader() const { return page_reader_; }
  /// Verifies the engine's next file and advances the cursor. It blocks, and any thread may call
  /// it.
  plugins::Status verify_file(FileCursor* cursor) const {
    return stored_engine_.verify_file(cursor->share, cursor->shares, &cursor->last, &cursor->bytes);
  }
  PageCollector& collector() { return collector_; }

  QueueMeter& queue() { return queue_; }
  /// Returns the meter for the part of queue() that other nodes sent to this node's replicas.
  QueueMeter& replica_queue() { return replica_queue_; }
  /// Counts the loads that were passed to reader threads.
  core::QueueCounts read_counts() const { return read_counts_; }
  /// Returns the processor time that the writer thread has used, or 0 if there is none.
  virtual uint64_t writer_cpu_us() const { return 0; }

 protected:
  plugins::Engine& stored_engine_;
  EnginePageReader page_reader_;
  const std::shared_ptr<pages::PageCache> page_cache_ =
      std::make_shared<pages::PageCache>(page_reader_, 0);
  PageCollector collector_;
  KeyPartitions partitions_;
  record::LargeRecords large_records_;
  uint64_t failed_writes_ = 0;
  QueueMeter queue_;
  QueueMeter replica_queue_;
  core::QueueCounts read_counts_;
};

}  // namespace kindred::storage
