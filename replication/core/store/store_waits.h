#pragma once

#include <cstdint>
#include <functional>
#include <unordered_map>
#include <utility>

#include "replication/core/op_table.h"
#include "replication/ports/ports.h"

namespace kindred::core {

/// Lets background work wait for its writes with a callback, instead of keeping a table of tokens.
class StoreWaits {
 public:
  using Callback = std::function<void(bool ok, Now now)>;

  explicit StoreWaits(uint8_t shard) : shard_(shard) {}

  StoreToken next_token() { return counted_id(shard_, IdKind::kStoreWait, ++counter_); }
  /// Calls `then` when the write with this token completes. Its status must have been kPending.
  void wait(StoreToken token, Callback then) { waiting_.emplace(token, std::move(then)); }
  void on_stored(StoreToken token, bool ok, Now now) {
    if (const auto found = waiting_.extract(token); !found.empty()) {
      found.mapped()(ok, now);
    }
  }

 private:
  const uint8_t shard_;
  uint64_t counter_ = 0;
  std::unordered_map<StoreToken, Callback> waiting_;
};

}  // namespace kindred::core
