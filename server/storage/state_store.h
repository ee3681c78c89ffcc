#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "plugins/api/engine.h"
#include "protocol/record/large_records.h"
#include "replication/ports/messages.h"
#include "replication/ports/ports.h"
#include "server/storage/paged/engine_page_reader.h"
#include "server/storage/paged/page_collector.h"
#include "server/storage/queue_meter.h"
#include "server/storage/store_executor.h"
#include "server/storage/writes/dirty_records.h"
#include "server/storage/writes/large_writes.h"
#include "server/storage/writes/storage_writer.h"
#include "server/storage/writes/write_group.h"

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

/// A small cache of keys that are known to be absent from the engine. Looking up a missing key is
/// the engine's most expensive kind of read, and without this cache a read-modify-write of a new
/// key would do so twice. The `hash` arguments are KeyRef::hash. This class is not thread-safe.
class AbsentKeys {
 public:
  bool contains(uint64_t hash, std::string_view stored_key) const {
    const size_t index = hash % kCapacity;
    return hashes_[index] == hash && keys_[index] == stored_key;
  }
  /// Records that the key is absent, possibly evicting another key.
  void add(uint64_t hash, std::string_view stored_key) {
    if (stored_key.size() <= kKeyBytesMax) {
      hashes_[hash % kCapacity] = hash;
      keys_[hash % kCapacity].assign(stored_key);
    }
  }
  /// Removes a key from the cache. This must be called whenever a key is written.
  void forget(uint64_t hash) {
    if (hashes_[hash % kCapacity] == hash) {
      keys_[hash % kCapacity].clear();
    }
  }

 private:
  static constexpr size_t kCapacity = 256;
  static constexpr size_t kKeyBytesMax = 256;

  std::array<uint64_t, kCapacity> hashes_{};
  std::array<std::string, kCapacity> keys_;
};

/// Loads and stores key states in an engine. Each worker has one store and uses it only on its own
/// thread. Methods that share a name with ShardPorts have the same contract. Callbacks run only
/// from deliver().
///
/// Pending writes stay in memory and are visible to loads. The store uses group commit: writes that
/// arrive while one batch is being written form the next batch, so more writes share each disk sync
/// as traffic increases. A non-blocking engine has no syncs to share, so it gets each write at
/// once, unless that would stall the worker or overtake a pending write of the same key.
class StateStore {
 public:
  /// `engine` must outlive the store. `wake` requests a call of deliver(), and any thread may call
  /// it. See StorageWriter for `probes` and `held`.
  StateStore(plugins::Engine& engine, std::function<void()> wake, bool probes = true,
             HeldWrites* held = nullptr);
  ~StateStore() { executor_.stop(); }

  [[nodiscard]] LoadStatus try_load(const KeyRef& key, State* state);
  void load(const KeyRef& key, StoreToken token);
  [[nodiscard]] StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) {
    return store_owned(key, Value::borrowed(record), durability, token);
  }
  /// Like store(), but takes ownership of the record to avoid a copy.
  [[nodiscard]] StoreStatus store_owned(const KeyRef& key, Value record, Durability durability,
                                        StoreToken token);
  /// Like store(), but takes an unencoded state, so that its large values can be copied on another
  /// thread.
  [[nodiscard]] StoreStatus store_unencoded(const KeyRef& key, const State& state,
                                            Durability durability, StoreToken token);
  /// Like store(), but for the head record of a paged collection, which is stored atomically with
  /// its changed pages. If it fails later, StoreClient::lost() is always called.
  [[nodiscard]] StoreStatus store_paged(const KeyRef& key, std::string_view head,
                                        pages::PageWrites writes, Durability durability,
                                        StoreToken token);
  /// Reports that the key's latest write, which was made since the last flush(), has replaced the
  /// head of `file`. The file's pages are erased later.
  void release_file(const KeyRef& key, pages::FileId file);
  /// Starts a round of collector(), unless one is running.
  void collect_pages() { writer_.collect(); }
  [[nodiscard]] bool is_storing(const KeyRef& key);
  void read_range(const FetchRange& range, StoreToken token);
  void quarantine(const KeyRef& key);

  /// Prefetches the data that try_load() will need for these keys. It may do nothing.
  void prefetch(std::span<const KeyRef> keys);
  /// Submits the operations queued since the last call as one batch. Called once per event loop
  /// iteration.
  void flush();
  /// Returns true if flush() has postponed writes that no client is waiting for, namely those that
  /// apply or erase committed log entries.
  bool has_deferred_writes() const {
    return !dirty_.empty() || (!is_awaited_ && !open_group_->empty());
  }
  /// The worker calls this every kDeferMs while there are such writes, so that none waits forever.
  void age_deferred_writes();
  static constexpr uint64_t kDeferMs = 10;
  void checkpoint();
  /// Runs the callbacks of completed operations, and returns true if there were any. The callbacks
  /// call into the shard, so this must not be called from inside the shard.
  bool deliver(StoreClient& client);
  /// Declares that from now on, writes may be acknowledged before they are synced to disk. This
  /// permanently disables automatic recovery from storage errors, because an error may lose such
  /// writes.
  void expect_unsynced() { writer_.stop_probing(); }
  /// Waits until all writes have reached the engine and drops undelivered results. No operations
  /// may follow.
  void stop();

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
    return engine_.verify_file(cursor->share, cursor->shares, &cursor->last, &cursor->bytes);
  }
  PageCollector& collector() { return collector_; }

  QueueMeter& queue() { return queue_; }
  /// Returns the meter for the part of queue() that other nodes sent to this node's replicas.
  QueueMeter& replica_queue() { return replica_queue_; }
  /// Counts the loads that were passed to the executor.
  core::QueueCounts read_counts() const { return read_counts_; }
  /// Returns the processor time that the writer thread has used, or 0 if there is none.
  uint64_t writer_cpu_us() const { return executor_.writer_cpu_us(); }

 private:
  /// The loads that wait for one key.
  struct Loading {
    KeyHolder key;
    std::vector<StoreToken> tokens;
    /// Set if a write has superseded the engine read in progress.
    std::optional<StoredRecord> newer;
    /// True if the engine read must be repeated. This happens if the key is modified during the
    /// read by a write that does not provide its encoded record.
    bool is_changed = false;
  };

  /// Returns the key's latest pending write, or null if there is none.
  const GroupedWrite* find_pending_write(std::string_view stored_key) const;
  const GroupedWrite* find_grouped_write(std::string_view stored_key) const;
  bool has_to_wait(std::string_view stored_key) const;
  bool has_queued_work() const;

  LoadStatus decode_trusted(const KeyRef& key, const Value& record, State* state);
  LoadStatus decode_stored(const KeyRef& key, const StoredRecord& stored, State* state);
  LoadStatus read_pending_write(const KeyRef& key, const GroupedWrite& write, State* state);
  void supersede_load(const GroupedWrite& write);
  void finish_load(const std::string& stored_key, const StoredRecord& stored, StoreClient& client);
  void load_again(const std::string& stored_key);
  void start_range_read(PendingRangeRead request);
  void finish_range_read(PendingRangeRead& request, StoreClient& client);

  StoreStatus start_write(const KeyRef& key, GroupedWrite* write, Durability durability,
                          StoreToken token);
  bool can_write_now(const GroupedWrite& write) const;
  StoreStatus write_now(const GroupedWrite& write);
  StoreStatus enqueue_write(const KeyRef& key, GroupedWrite* write);
  size_t dirty_bytes_max() const;
  void write_back(DirtyRecords::Records records);
  void add(GroupedWrite& write);
  void finish_group(const StorageWriter::Refusals& refusals, StoreClient& client);
  void finish_large(const GroupedWrite* write, const StorageWriter::Refusals& refusals,
                    StoreClient& client);
  void finish_write(const GroupedWrite& write, bool is_last, const StoredRecord* refused,
                    StoreClient& client);
  void report_lost_write(const GroupedWrite& write, bool is_last, const StoredRecord& current,
                         StoreClient& client);
  void report_storage_status(const plugins::Status& status, StoreClient& client);
  void cancel_changes(std::string_view stored_key);

  plugins::Engine& engine_;
  const plugins::Capabilities capabilities_ = engine_.capabilities();
  EnginePageReader page_reader_{engine_};
  const std::shared_ptr<pages::PageCache> page_cache_ =
      std::make_shared<pages::PageCache>(page_reader_, 0);
  PageCollector collector_{engine_, *page_cache_};
  KeyPartitions partitions_;
  record::LargeRecords large_records_;
  uint64_t failed_writes_ = 0;
  QueueMeter queue_;
  QueueMeter replica_queue_;
  core::QueueCounts read_counts_;

  // These buffers are reused.
  plugins::PinnedValue pinned_;
  std::string stored_key_;
  std::vector<std::string> prefetched_keys_;
  std::vector<std::string_view> prefetched_views_;
  std::vector<RangeEntry> entries_;

  AbsentKeys absent_;
  std::unordered_map<std::string, Loading> loading_;  // The loads in progress, by engine key.
  /// Engine keys whose loads are waiting for a pending write to complete.
  std::vector<std::string> blocked_loads_;

  std::unique_ptr<WriteGroup> open_group_ = std::make_unique<WriteGroup>();
  std::unique_ptr<WriteGroup> writing_group_ = std::make_unique<WriteGroup>();
  bool is_group_writing_ = false;  // True while the writer has `writing_group_`.
  /// True if something is waiting for the writes in `open_group_`, so that flush() must submit them
  /// as soon as possible.
  bool is_awaited_ = false;
  LargeWrites large_;
  DirtyRecords dirty_;
  /// For each formerly dirty record in the queue, by its GroupedWrite::number, the tokens of the
  /// earlier writes that it includes.
  std::unordered_map<uint64_t, boost::container::small_vector<StoreToken, 2>> merged_tokens_;
  size_t written_back_bytes_ = 0;  // The size of those records.
  // These count from the start of the last checkpoint.
  size_t logged_bytes_ = 0;
  uint64_t dirty_ms_ = 0;
  uint64_t idle_ms_ = 0;  // The time since the last write that was added to `dirty_`.
  uint64_t last_write_ = 0;
  /// The files to collect when a write has completed, by GroupedWrite::number.
  std::multimap<uint64_t, pages::FileId> released_;

  StoreExecutor executor_;
  StorageWriter writer_;
};

}  // namespace kindred::storage
