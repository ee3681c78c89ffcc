// Connects storage with the cache of large collections (docs/design/large-collections.md).

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/shard/shard.h"

namespace kindred {

void Shard::set_long_load(uint64_t key_hash, bool is_under_way, Now now) {
  std::erase(core_.long_loads, key_hash);
  if (is_under_way) {
    core_.long_loads.push_back(key_hash);
    coordinator_.on_long_load(now);
  }
}

bool Shard::keep_large(const KeyRef& key, const LargeKeys::Shared& collection) {
  const Stamp dead_up_to = core_.dead().up_to(key);
  if (core_.large_keys.find(key) == nullptr && collection->by_dot().at(0)->dot.stamp > dead_up_to) {
    core_.large_keys.add(key, *collection);
  } else {
    core_.large_keys.discard(collection);
  }
  return collection->head().highest_stamp() > dead_up_to;
}

/// Drops the collections affected by FLUSHALL or FLUSHDB from the cache. Those that were deleted
/// entirely are also erased from storage now, because erasing them later would require loading them
/// again.
void Shard::flush_large_keys(Now now) {
  std::vector<KeyHolder> dead;
  core_.large_keys.drop_if([&](const KeyRef& key, const State& outline) {
    const Stamp dead_up_to = core_.dead().up_to(key);
    if (outline.highest_stamp() <= dead_up_to) {
      dead.emplace_back().assign(key);
    }
    return !outline.is_newer_than(dead_up_to);
  });
  for (const KeyHolder& key : dead) {
    if (core_.commit(key.ref(), {}, {}, {}, Durability::kMemory, 0, now) == StoreStatus::kFailed) {
      return;  // The background sweep will erase the remaining keys.
    }
  }
}

bool Shard::loaded_in_memory(StoreToken token, const KeyRef& key, Now now) {
  const Collection* large = core_.large_keys.find(key);
  if (large == nullptr) {
    return false;
  }
  if (TableId::kind_of(token) == IdKind::kReplica) {
    replica_.on_large_loaded(token, now);
  } else {
    const bool finds_it = TableId::kind_of(token) == IdKind::kLoad;
    loaded(token, LoadStatus::kLoaded, finds_it ? State() : large->full_state(), now);
  }
  return true;
}

/// Handles a page in which storage has omitted a huge collection. Replaces the first such record
/// with a summary of the collection, loading the key if necessary, and passes the page to
/// range_read() again.
void Shard::fill_in_outline(StoreToken token, std::span<const RangeEntry> entries, bool done,
                            Now now) {
  std::vector<RangeEntry> page(entries.begin(), entries.end());
  std::vector<Value> kept;  // Owns the bytes that the page's entries point to.
  for (RangeEntry& entry : page) {
    entry.key.key = kept.emplace_back(Value::kept(entry.key.key)).bytes();
    entry.record = kept.emplace_back(Value::kept(entry.record)).bytes();
  }
  RangeEntry& first = *std::ranges::find_if(page, &RangeEntry::is_omitted);
  const KeyRef key = first.key;
  if (const LargeKeys::Outline* known = core_.large_keys.find_outline(key); known != nullptr) {
    first.record = kept.emplace_back(core_.encode_to_keep(key, known->state)).bytes();
    first.outlined = std::max<Digest>(known->digest, 1);
    return range_read(token, /*ok=*/true, page, done, now);
  }
  loads_.load(
      {&key, 1}, now,
      [this, token, done, page = std::move(page), kept = std::move(kept),
       layers = core_.partitions().layers()](LoadStatus status, KeyLoads::Keys,
                                             std::span<LocalKeyState> held, Now later) mutable {
        if (status != LoadStatus::kLoaded || layers != core_.partitions().layers()) {
          return range_read(token, /*ok=*/false, {}, /*done=*/false, later);
        }
        RangeEntry& entry = *std::ranges::find_if(page, &RangeEntry::is_omitted);
        const auto& [state, large] = held.front();
        kept.push_back(
            core_.encode_to_keep(entry.key, large != nullptr ? large->outline() : state));
        entry.record = kept.back().bytes();
        entry.outlined = large != nullptr ? key_stats(*large).digest : 0;
        range_read(token, /*ok=*/true, page, done, later);
      });
}

}  // namespace kindred
