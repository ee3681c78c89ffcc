#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "replication/shard/shard.h"
#include "server/storage/state_store.h"

namespace kindred::worker {

/// Runs the range reads that the node itself, rather than the shard, starts on a worker's store.
class LocalScans {
 public:
  using KeysAnswer = std::function<void(std::vector<std::string>&&)>;

  LocalScans(storage::StateStore& store, shard::Shard& shard, const Now& now)
      : store_(store), shard_(shard), now_(now) {}

  /// Calls `answer` once, with up to `limit` of the slot's live keys that this node stores.
  void list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit, KeysAnswer answer);
  /// Calls `done` once all earlier writes have reached the engine, except for those that a log can
  /// redo. `done` must not call the shard.
  void after_writes(std::function<void()> done);

  /// Returns true if the result of the read `token` must be passed to range_read().
  static bool owns(StoreToken token);
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done);

 private:
  struct SlotListing {
    FetchRange next;  // `next.after_key` points into the `after_key` member below.
    std::string after_key;
    uint32_t limit = 0;
    std::vector<std::string> keys;
    KeysAnswer answer;
  };

  bool is_held(uint32_t partition);
  bool go_to_next_layer(SlotListing& listing);

  storage::StateStore& store_;
  shard::Shard& shard_;
  const Now& now_;
  std::map<StoreToken, SlotListing> listings_;
  std::map<StoreToken, std::function<void()>> barriers_;
  StoreToken last_listing_ = 0;
};

}  // namespace kindred::worker
