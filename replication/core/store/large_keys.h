#pragma once

#include <functional>
#include <list>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/core/store/key_changes.h"
#include "replication/ports/key_holder.h"
#include "replication/types/collections/collection.h"

namespace kindred::core {

/// A shard's LRU cache of large collections. Every change is also passed to the storage engine, so
/// an entry may be evicted at any time.
class LargeKeys {
 public:
  using Shared = std::shared_ptr<const types::Collection>;
  /// A summary of an evicted huge collection, kept so that scans do not have to reload it.
  struct Summary {
    KeyHolder key;
    State state;
    Digest digest = 0;
    KeySize size;
  };

  bool empty() const { return index_.empty(); }
  /// Returns the cached collection, or null. The pointer is valid until the key is dropped.
  types::Collection* find(const KeyRef& key) { return may_have(key) ? use(key) : nullptr; }
  /// Returns shared ownership of a collection, which must be in the cache.
  Shared share(const KeyRef& key) const { return index_.at(key.hash)->collection; }
  /// Returns the summary of an evicted collection, or null. The pointer is valid until the cache
  /// changes.
  const Summary* find_summary(const KeyRef& key) const;
  /// Adds or replaces the key's collection. Returns null and adds nothing if a different cached key
  /// has the same hash, which clients can provoke.
  types::Collection* add(const KeyRef& key, types::Collection collection);
  void drop(const KeyRef& key) {
    if (has_had_any_ && key.hint_for == 0) {
      erase(key);
    }
  }
  /// Drops the entries for which the predicate is true. The predicate receives the key and the
  /// collection's summary.
  void drop_if(const std::function<bool(const KeyRef& key, const State& summary)>& is_dropped);

  /// Evicts the least recently used collections until the rest fit `large_bytes_max` or only one
  /// remains. Huge collections (kHugeElements) are slow to reload, so they count against
  /// `huge_bytes_max` instead. The largest huge collection and those in `in_use` are never evicted.
  void keep_within(size_t large_bytes_max, size_t huge_bytes_max, const KeyChanges& in_use);
  /// Releases a collection. Freeing a huge one is slow, so that is left to the caller of
  /// take_discarded().
  void discard(Shared collection);
  std::vector<Shared> take_discarded() { return std::exchange(discarded_, {}); }
  /// Returns true if take_discarded() or keep_within() may have work to do.
  bool needs_maintenance() const { return may_have_grown_ || !discarded_.empty(); }

 private:
  struct Key {
    KeyHolder key;
    std::shared_ptr<types::Collection> collection;
  };
  using Keys = std::list<Key>;

  bool may_have(const KeyRef& key) const { return !empty() && key.hint_for == 0; }
  types::Collection* use(const KeyRef& key);
  void erase(const KeyRef& key);
  Keys::iterator erase(Keys::iterator key);

  Keys keys_;  // The cached collections, most recently used first.
  std::unordered_map<uint64_t, Keys::iterator> index_;  // An index into `keys_` by key hash.
  /// The summaries of evicted collections, by key hash.
  std::unordered_map<uint64_t, Summary> summaries_;
  std::vector<Shared> discarded_;
  bool has_had_any_ = false;
  bool may_have_grown_ = false;
};

}  // namespace kindred::core
