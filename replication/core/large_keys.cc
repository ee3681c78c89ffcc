#include "replication/core/large_keys.h"

#include <iterator>
#include <utility>

namespace kindred {

[[gnu::noinline]] Collection* LargeKeys::use(const KeyRef& key) {
  const auto place = places_.find(key.hash);
  if (place == places_.end() || place->second->name != key.key) {
    return nullptr;
  }
  may_have_grown_ = true;
  keys_.splice(keys_.begin(), keys_, place->second);
  return place->second->collection.get();
}

Collection* LargeKeys::add(const KeyRef& key, Collection collection) {
  if (const auto place = places_.find(key.hash); place != places_.end()) {
    if (place->second->name != key.key) {
      return nullptr;
    }
    erase(place->second);
  }
  may_have_grown_ = true;
  Key& added = keys_.emplace_front();
  added.name.assign(key.key);
  added.ref = key;
  added.ref.key = added.name;
  added.collection = std::make_unique<Collection>(std::move(collection));
  places_[key.hash] = keys_.begin();
  return added.collection.get();
}

[[gnu::noinline]] void LargeKeys::erase(const KeyRef& key) {
  const auto place = places_.find(key.hash);
  if (place != places_.end() && place->second->name == key.key) {
    erase(place->second);
  }
}

LargeKeys::Keys::iterator LargeKeys::erase(Keys::iterator key) {
  if (key->collection->size() >= kHugeElements) {
    dropped_.push_back(std::move(*key->collection));
  }
  places_.erase(key->ref.hash);
  return keys_.erase(key);
}

void LargeKeys::drop_if(const std::function<bool(const KeyRef& key)>& is_dropped) {
  for (auto key = keys_.begin(); key != keys_.end();) {
    key = is_dropped(key->ref) ? erase(key) : std::next(key);
  }
}

void LargeKeys::keep_within(size_t large_bytes_max, size_t huge_bytes_max,
                            const KeyChanges& in_use) {
  if (!std::exchange(may_have_grown_, false)) {
    return;
  }
  size_t large_bytes = 0;
  size_t huge_bytes = 0;
  for (auto key = keys_.begin(); key != keys_.end();) {
    const bool is_huge = key->collection->size() >= kHugeElements;
    size_t& bytes = is_huge ? huge_bytes : large_bytes;
    const bool is_first = bytes == 0;
    bytes += key->collection->memory_bytes();
    const bool fits = is_huge ? bytes <= huge_bytes_max || in_use.is_watched(key->ref.hash)
                              : bytes <= large_bytes_max;
    key = is_first || fits ? std::next(key) : erase(key);
  }
}

}  // namespace kindred
