#pragma once

#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include <map>
#include "plugins/api/engine.h"
#include "server/storage/key_prefetcher.h"
#include "server/storage/state_store.h"
#include "server/storage/threaded/absent_keys.h"
#include "server/storage/threaded/dirty_records.h"
#include "server/storage/threaded/large_writes.h"
#include "server/storage/threaded/storage_writer.h"
#include "server/storage/threaded/write_group.h"

namespace kindred::storage {

/// A StateStore for engines that may block, with all blocking calls on storage threads. Pending
/// writes stay in memory and are visible to loads. It uses group commit: writes that arrive while
/// one batch is being written form the next batch, so more writes share each disk sync as traffic
/// increases.
class ThreadedStore final : public StateStore {
 public:
  /// `engine` must outlive the store. Storage threads call `wake` when deliver() has work. See
  /// StorageWriter for `probes` and `held`.
  ThreadedStore(plugins::Engine& engine, unsigned readers, std::function<void()> wake,
                bool probes = true, HeldWrites* held = nullptr);

  [[nodiscard]] LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  [[nodiscard]] StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) override;
  [[nodiscard]] StoreStatus store_owned(const KeyRef& key, Value record, Durability durability,
                                        StoreToken token) override;
  [[nodiscard]] StoreStatus store_unencoded(const KeyRef& key, const State& state,
                                            Durability durability, StoreToken token) override;
  [[nodiscard]] StoreStatus store_paged(const KeyRef& key, std::string_view head,
                                        pages::PageWrites writes, Durability durability,
                                        StoreToken token) override;
  void release_file(const KeyRef& key, pages::FileId file) override;
  void collect_pages() override { writer_.collect(collector_); }
  [[nodiscard]] bool is_storing(const KeyRef& key) override;
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void prefetch(std::span<const KeyRef> keys) override {
    if (can_try_get_) {
      prefetcher_.prefetch(engine_, keys);
    }
  }
  void flush() override;
  bool has_deferred_writes() const override {
    return !dirty_.empty() || (!is_awaited_ && !open_group_->empty());
  }
  void age_deferred_writes() override;
  void checkpoint() override;
  bool deliver(StoreClient& client) override;
  uint64_t writer_cpu_us() const override { return writer_.cpu_us(); }
  void expect_unsynced() override { writer_.stop_probing(); }
  void stop() override;

 private:
  struct Loading {
    std::vector<StoreToken> tokens;
    std::string key;
    uint64_t hash = 0;
    // True if a write has superseded the engine read in progress. `record` then holds the newer
    // record.
    bool is_superseded = false;
    Value record;
    /// True if the engine read must be repeated. This happens if the key is modified during the
    /// read by a write that does not provide its encoded record.
    bool is_changed = false;
  };

  /// Returns the key's latest pending write, or null if there is none.
  const GroupedWrite* find_pending_write(std::string_view stored_key) const;
  LoadStatus decode_trusted(const KeyRef& key, const Value& record, State* state);
  LoadStatus read_pending_write(const KeyRef& key, const GroupedWrite& write, State* state);
  void queue_engine_read(std::string stored_key);
  StoreStatus enqueue_write(const KeyRef& key, GroupedWrite* write, Durability durability,
                            StoreToken token);
  size_t dirty_bytes_max() const;
  void write_back(DirtyRecords::Records records);
  void add(GroupedWrite& write);
  void supersede_load(const GroupedWrite& write);
  void finish_writes(const StorageResult& result, StoreClient& client);
  void finish_large(const StorageResult& result, StoreClient& client);
  void finish_write(const GroupedWrite& write, bool is_last, const CurrentRecord* refused,
                    StoreClient& client);
  void report_lost_write(const GroupedWrite& write, bool is_last, const CurrentRecord& current,
                         StoreClient& client);
  void report_storage_status(const plugins::Status& status, StoreClient& client);
  void finish_load(const StorageResult& result, StoreClient& client);
  void cancel_changes(std::string_view stored_key);
  void load_again(const std::string& stored_key, StoreClient& client);
  void retry_blocked_loads(StoreClient& client);
  bool has_to_wait(std::string_view stored_key) const {
    const GroupedWrite* newest = find_pending_write(stored_key);
    return newest != nullptr && (newest->blocks_loads || newest->is_cancelled);
  }

  plugins::Engine& engine_;
  const bool can_try_get_;
  KeyPrefetcher prefetcher_;
  AbsentKeys absent_;
  plugins::PinnedValue pinned_;
  std::string stored_key_;
  KeyPartitions reader_partitions_;
  std::unique_ptr<WriteGroup> open_group_ = std::make_unique<WriteGroup>();
  std::unique_ptr<WriteGroup> writing_group_ = std::make_unique<WriteGroup>();
  bool is_group_writing_ = false;  // True while the writer thread is writing `writing_group_`.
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
  std::unordered_map<std::string, Loading> loading_;  // The loads in progress, by engine key.
  std::vector<StorageRead> loads_;                    // The reads to submit on the next flush().
  /// Engine keys whose loads are waiting for a pending write to complete.
  std::vector<std::string> blocked_loads_;
  std::vector<StorageResult> results_;
  std::vector<RangeEntry> entries_;
  StorageResults result_queue_;
  StorageReaders readers_;
  StorageWriter writer_;
};

}  // namespace kindred::storage
