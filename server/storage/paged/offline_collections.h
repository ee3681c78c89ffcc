#pragma once

#include <memory>

#include "replication/causal/state.h"
#include "replication/pages/page_cache.h"
#include "server/storage/paged/engine_page_reader.h"

namespace kindred::storage {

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
