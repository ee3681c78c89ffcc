#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>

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
  Collection* add(const KeyRef& key, const State& state);
  void drop(const KeyRef& key) {
    if (may_have(key)) {
      erase(key);
    }
  }
  /// Drops all for which it is true.
  void drop_if(const std::function<bool(const KeyRef& key)>& is_dropped);

  size_t count() const { return keys_.size(); }
  /// About what they take.
  size_t memory_bytes() const;
  /// Drops those that were not used for the longest time until the rest takes no more, or is one.
  void keep_within(size_t memory_bytes_max);
  /// Whether any was used since then.
  bool may_have_grown() const { return may_have_grown_; }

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

  Keys keys_;                                            // the one used last in front
  std::unordered_map<uint64_t, Keys::iterator> places_;  // by hash
  bool may_have_grown_ = false;
};

}  // namespace kindred
