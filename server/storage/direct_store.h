#pragma once

#include <functional>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <optional>
#include "plugins/api/engine.h"
#include "server/storage/key_prefetcher.h"
#include "server/storage/range_scan.h"
#include "server/storage/state_store.h"

namespace kindred::storage {

/// A StateStore for non-blocking engines. It calls the engine directly on the worker thread.
class DirectStore final : public StateStore {
 public:
  /// Runs `job` on a background thread. Afterwards, the callback `on_done` runs from the worker's
  /// event loop.
  using RunInBackground =
      std::function<void(std::function<void()> job, std::function<void()> on_done)>;

  /// `engine` must outlive the store. `wake` requests another deliver() call in a later event loop
  /// iteration. `run_in_background` encodes and verifies large records in the background; if it is
  /// empty, that work runs inline.
  DirectStore(plugins::Engine& engine, std::function<void()> wake,
              RunInBackground run_in_background = {})
      : StateStore(engine),
        engine_(engine),
        wake_(std::move(wake)),
        run_in_background_(std::move(run_in_background)) {}

  [[nodiscard]] LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  [[nodiscard]] StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) override;
  [[nodiscard]] StoreStatus store_owned(const KeyRef& key, Value record, Durability durability,
                                        StoreToken token) override;
  [[nodiscard]] StoreStatus store_unencoded(const KeyRef& key, const State& state,
                                            Durability durability, StoreToken token) override;
  [[nodiscard]] bool is_storing(const KeyRef& key) override;
  [[nodiscard]] StoreStatus store_paged(const KeyRef& key, std::string_view head,
                                        pages::PageWrites writes, Durability durability,
                                        StoreToken token) override;
  void release_file(const KeyRef& key, pages::FileId file) override;
  void collect_pages() override;
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void prefetch(std::span<const KeyRef> keys) override { prefetcher_.prefetch(engine_, keys); }
  void flush() override;
  bool deliver(StoreClient& client) override;
  void stop() override { pinned_.reset(); }

 private:
  struct Load {
    StoreToken token;
    KeyRef key;  // Points into key_bytes.
    std::string key_bytes;
  };

  /// A write whose record is being encoded in the background, or whose pages are written over
  /// several event loop iterations. Loads of its key and range reads wait for it.
  struct PendingWrite {
    State state;
    StoreToken token = 0;
    uint64_t number = 0;
    Value record;  // Only the background thread may access this until `is_encoded` is set.
    bool is_encoded = false;
    bool is_replaced = false;  // True if a later write has superseded this one.
    std::optional<pages::PageWrites> pages = {};
    std::vector<Value> rows = {};  // The encoded pages, if a background thread encoded them.
    size_t next_page = 0;
    bool has_failed = false;  // True if the pages, or a write that they build on, were rejected.
    std::vector<pages::FileId> released = {};  // Files to collect after this write.
  };
  struct Range {
    StoreToken token;
    RangeRead read;
    /// The sequence number of the last background write that began before this read. The read waits
    /// for that write.
    uint64_t last_write;
  };
  struct PendingVerification {
    StoreToken token = 0;
    RangeContent content;
    bool is_checked = false;
  };

  [[nodiscard]] LoadStatus read(const KeyRef& key, std::string_view record, State* state);
  bool has_pending_write(std::string_view stored_key) const;
  void supersede_pending_writes(bool is_stored);
  void encode_pages_in_background(PendingWrite* pending);
  [[nodiscard]] bool apply_batch();
  [[nodiscard]] bool frees_space(const plugins::Status& status);
  [[nodiscard]] bool write_pending(const std::string& stored_key, PendingWrite& pending);
  void fail_pending(const std::string& stored_key, const PendingWrite& pending,
                    StoreClient& client);
  bool deliver_writes(StoreClient& client);
  bool deliver_loads(StoreClient& client);
  bool deliver_ranges(StoreClient& client);
  void deliver_range(StoreToken token, const RangeContent& content, StoreClient& client);

  plugins::Engine& engine_;
  const std::function<void()> wake_;
  const RunInBackground run_in_background_;
  /// Background writes and their engine keys, oldest first.
  std::list<std::pair<std::string, std::shared_ptr<PendingWrite>>> pending_writes_;
  std::list<std::shared_ptr<PendingVerification>> checking_;
  plugins::PinnedValue pinned_;
  plugins::WriteBatch batch_;
  std::string stored_key_;
  uint64_t last_write_ = 0;
  std::vector<Range> ranges_;  // Range reads that deliver() has yet to complete.
  std::vector<Load> loads_;
  std::vector<RangeEntry> entries_;
  KeyPrefetcher prefetcher_;
};

}  // namespace kindred::storage
