#pragma once

#include <memory>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/pages/page_cache.h"
#include "server/storage/paged/engine_page_reader.h"

namespace kindred::storage {

/// Reads and writes entire collections in an engine that no shard is using, such as that of a
/// backup. All methods block.
class OfflineCollections {
 public:
  /// `engine` must outlive this object.
  explicit OfflineCollections(plugins::Engine& engine) : engine_(engine), reader_(engine) {}

  /// Returns false if `stored` is a head and one of its pages is missing or unreadable.
  [[nodiscard]] bool verify(const State& stored);

  /// If `state` is a head, replaces it with the collection's full state. Fails like verify().
  [[nodiscard]] bool expand(State* state);

  /// Stores a full state, in pages if it is large enough. The write is logged but not synced.
  [[nodiscard]] plugins::Status write(std::string_view stored_key, State state);

 private:
  static constexpr size_t kCacheBytes = size_t{1} << 20;

  plugins::Engine& engine_;
  EnginePageReader reader_;
  const std::shared_ptr<pages::PageCache> cache_ =
      std::make_shared<pages::PageCache>(reader_, kCacheBytes);
};

}  // namespace kindred::storage
