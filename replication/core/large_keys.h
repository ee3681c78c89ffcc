#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/core/key_changes.h"
#include "replication/ports/key_holder.h"
#include "replication/types/collection.h"

namespace kindred {

/// The large collections that a shard has in memory. All that they hold was handed to the engine,
/// so each may be forgotten at any time; those that were used last stay.
class LargeKeys {
 public:
  using Shared = std::shared_ptr<const Collection>;
  /// What is left of a huge one that had to make room, so that walks over all keys don't load it.
  struct Outline {
    KeyHolder key;
    State state;
    Digest digest = 0;
  };

  bool empty() const { return places_.empty(); }
  /// Null where it is not here. Good until the key is dropped.
  Collection* find(const KeyRef& key) { return may_have(key) ? use(key) : nullptr; }
  /// The same of one that is here, for who keeps it longer.
  Shared share(const KeyRef& key) const { return places_.at(key.hash)->collection; }
  /// Null where there is none. Good until the next change.
  const Outline* find_outline(const KeyRef& key) const;
  /// In place of what is here of the key. Null, and nothing is added, beside another key of its
  /// hash: clients can find such keys.
  Collection* add(const KeyRef& key, Collection collection);
  void drop(const KeyRef& key) {
    if (has_had_any_ && key.hint_for == 0) {
      erase(key);
    }
  }
  /// Drops all for which it is true. `outline`: see Collection.
  void drop_if(const std::function<bool(const KeyRef& key, const State& outline)>& is_dropped);
  /// Drops those that nobody has used since the last call.
  void drop_unused();

  /// Drops those that were not used for the longest time until the rest takes no more, or is one.
  /// Huge ones (kHugeElements) take long to come back. So they have a bound of their own, beside
  /// which the largest stays, and so do those that are `in_use`.
  void keep_within(size_t large_bytes_max, size_t huge_bytes_max, const KeyChanges& in_use);
  /// Freeing a huge one takes long: it is left to who calls take_discarded(), as are those dropped.
  void discard(Shared collection);
  std::vector<Shared> take_discarded() { return std::exchange(discarded_, {}); }
  /// Whether that or keep_within() has something to do.
  bool needs_care() const { return may_have_grown_ || !discarded_.empty(); }

 private:
  struct Key {
    KeyHolder key;
    std::shared_ptr<Collection> collection;
    bool was_used = true;
  };
  using Keys = std::list<Key>;

  bool may_have(const KeyRef& key) const { return !empty() && key.hint_for == 0; }
  Collection* use(const KeyRef& key);
  void erase(const KeyRef& key);
  Keys::iterator erase(Keys::iterator key);

  Keys keys_;                                            // the one used last in front
  std::unordered_map<uint64_t, Keys::iterator> places_;  // by hash
  std::unordered_map<uint64_t, Outline> outlines_;       // the same
  std::vector<Shared> discarded_;
  bool has_had_any_ = false;
  bool may_have_grown_ = false;
};

}  // namespace kindred
