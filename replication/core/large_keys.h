#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/core/key_changes.h"
#include "replication/ports/operation.h"
#include "replication/types/collection.h"

namespace kindred {

/// The large collections that a shard has in memory. All that they hold was handed to the engine,
/// so each may be forgotten at any time; those that were used last stay.
class LargeKeys {
 public:
  bool empty() const { return places_.empty(); }
  /// Null where it is not here. Good until the key is dropped.
  Collection* find(const KeyRef& key) { return may_have(key) ? use(key) : nullptr; }
  /// In place of what is here of the key. Null, and nothing is added, beside another key of its
  /// hash: clients can find such keys.
  Collection* add(const KeyRef& key, Collection collection);
  void drop(const KeyRef& key) {
    if (may_have(key)) {
      erase(key);
    }
  }
  /// Drops all for which it is true.
  void drop_if(const std::function<bool(const KeyRef& key)>& is_dropped);

  /// Drops those that were not used for the longest time until the rest takes no more, or is one.
  /// Huge ones (kHugeElements) take long to come back. So they have a bound of their own, and stay
  /// while somebody who loads other keys has them `in_use`.
  void keep_within(size_t large_bytes_max, size_t huge_bytes_max, const KeyChanges& in_use);
  /// Huge ones that were dropped: freeing them takes long.
  std::vector<Collection> take_dropped() { return std::exchange(dropped_, {}); }
  /// Whether either of the two has something to do.
  bool needs_care() const { return may_have_grown_ || !dropped_.empty(); }

 private:
  struct Key {
    std::string name;
    KeyRef ref;  // views it
    std::unique_ptr<Collection> collection;
  };
  using Keys = std::list<Key>;

  bool may_have(const KeyRef& key) const { return !empty() && key.hint_for == 0; }
  Collection* use(const KeyRef& key);
  void erase(const KeyRef& key);
  Keys::iterator erase(Keys::iterator key);

  Keys keys_;                                            // the one used last in front
  std::unordered_map<uint64_t, Keys::iterator> places_;  // by hash
  std::vector<Collection> dropped_;
  bool may_have_grown_ = false;
};

}  // namespace kindred
