#include "replication/core/large_keys.h"

#include <numeric>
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

Collection* LargeKeys::add(const KeyRef& key, const State& state) {
  if (const auto place = places_.find(key.hash); place != places_.end()) {
    if (place->second->name != key.key) {
      return nullptr;
    }
    keys_.erase(place->second);
  }
  may_have_grown_ = true;
  Key& added = keys_.emplace_front();
  added.name.assign(key.key);
  added.ref = key;
  added.ref.key = added.name;
  added.collection = std::make_unique<Collection>(state);
  places_[key.hash] = keys_.begin();
  return added.collection.get();
}

[[gnu::noinline]] void LargeKeys::erase(const KeyRef& key) {
  const auto place = places_.find(key.hash);
  if (place != places_.end() && place->second->name == key.key) {
    keys_.erase(place->second);
    places_.erase(place);
  }
}

void LargeKeys::drop_if(const std::function<bool(const KeyRef& key)>& is_dropped) {
  for (auto key = keys_.begin(); key != keys_.end();) {
    if (is_dropped(key->ref)) {
      places_.erase(key->ref.hash);
      key = keys_.erase(key);
    } else {
      ++key;
    }
  }
}

size_t LargeKeys::memory_bytes() const {
  return std::accumulate(keys_.begin(), keys_.end(), size_t{0}, [](size_t sum, const Key& key) {
    return sum + key.collection->memory_bytes();
  });
}

void LargeKeys::keep_within(size_t memory_bytes_max) {
  if (!std::exchange(may_have_grown_, false)) {
    return;
  }
  size_t bytes = memory_bytes();
  while (bytes > memory_bytes_max && keys_.size() > 1) {
    bytes -= keys_.back().collection->memory_bytes();
    places_.erase(keys_.back().ref.hash);
    keys_.pop_back();
  }
}

}  // namespace kindred
