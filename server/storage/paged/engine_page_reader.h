#pragma once

#include <chrono>
#include <list>
#include <memory>
#include <mutex>

#include "plugins/api/engine.h"
#include "replication/causal/state.h"
#include "replication/pages/page_cache.h"
#include "replication/pages/page_storage.h"

namespace kindred::storage {

/// Reads pages from an engine and verifies their checksums. Thread-safe.
class EnginePageReader final : public pages::PageReader {
 public:
  /// `engine` must outlive the reader. A thread-bound engine must come from open_current_layout().
  explicit EnginePageReader(plugins::Engine& engine)
      : engine_(engine), is_nonblocking_(engine.capabilities().nonblocking) {}

  [[nodiscard]] pages::PageStatus read_page(pages::FileId file, pages::PageNumber number,
                                            bool may_wait, Value* bytes) override;
  [[nodiscard]] pages::PageStatus read_once(pages::FileId file, pages::PageNumber number,
                                            Value* bytes) override;

  /// Returns true if a read that is still running began at least `time` ago.
  bool has_waited(std::chrono::milliseconds time) const;

 private:
  using Clock = std::chrono::steady_clock;

  plugins::Status timed_get(std::string_view key, Value* row);

  plugins::Engine& engine_;
  const bool is_nonblocking_;
  mutable std::mutex mutex_;
  std::list<Clock::time_point> read_starts_;  // One for each running read, oldest first.
};

/// Reads entire collections in an engine that no shard is using, such as that of a
/// backup. All methods block.
class OfflineCollections {
 public:
  /// `engine` must outlive this object.
  explicit OfflineCollections(plugins::Engine& engine) : reader_(engine) {}

  /// Returns false if `stored` is a head and one of its pages is missing or unreadable.
  [[nodiscard]] bool verify(const State& stored);

  /// If `state` is a head, replaces it with the collection's full state. Fails like verify().
  [[nodiscard]] bool expand(State* state);

 private:
  static constexpr size_t kCacheBytes = size_t{1} << 20;

  EnginePageReader reader_;
  const std::shared_ptr<pages::PageCache> cache_ =
      std::make_shared<pages::PageCache>(reader_, kCacheBytes);
};

}  // namespace kindred::storage
