#pragma once

#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"

namespace kindred::core {

/// Prepares the result of a range read for the components of a shard, which never see the head of
/// a paged collection. They get a summary instead; see RangeEntry::full_digest.
class ScannedRecords : public std::enable_shared_from_this<ScannedRecords> {
 public:
  /// Receives the entries, or none if `ok` is false.
  using Callback = std::function<void(bool ok, std::span<const RangeEntry> entries, Now now)>;

  /// Calls `then` during this call, unless a flush has deleted part of a collection, which then has
  /// to be loaded. Corrupt records are quarantined and make the result fail. With `passes_corrupt`,
  /// they are passed on instead.
  static void convert(ShardCore& core, std::span<const RangeEntry> stored, bool passes_corrupt,
                      Now now, Callback then);

  ScannedRecords(ShardCore& core, std::span<const RangeEntry> stored, Callback then)
      : core_(core), entries_(stored.begin(), stored.end()), then_(std::move(then)) {}

 private:
  [[nodiscard]] bool open(size_t index);
  void summarize(RangeEntry& entry, const LocalKeyState& held);
  void load_remaining(Now now);

  ShardCore& core_;
  std::vector<RangeEntry> entries_;
  Callback then_;
  std::vector<Value> kept_;       // Owns bytes that the entries point to.
  std::vector<size_t> unloaded_;  // The indexes of the entries that still have to be loaded.
};

}  // namespace kindred::core
