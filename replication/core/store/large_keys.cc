#include "replication/core/store/large_keys.h"

#include <algorithm>
#include <iterator>

namespace kindred::core {

types::Collection* LargeKeys::use(const KeyRef& key) {
  const auto found = index_.find(key.hash);
  if (found == index_.end() || found->second->key.ref().key != key.key) {
    return nullptr;
  }
  may_have_grown_ = true;
  keys_.splice(keys_.begin(), keys_, found->second);
  return found->second->collection.get();
}

const LargeKeys::Summary* LargeKeys::find_summary(const KeyRef& key) const {
  const auto found = summaries_.find(key.hash);
  return found != summaries_.end() && found->second.key.ref().key == key.key ? &found->second
                                                                             : nullptr;
}

types::Collection* LargeKeys::add(const KeyRef& key, types::Collection collection) {
  erase(key);
  if (index_.contains(key.hash)) {
    return nullptr;
  }
  may_have_grown_ = has_had_any_ = true;
  Key& added = keys_.emplace_front();
  added.key.assign(key);
  added.collection = std::make_shared<types::Collection>(std::move(collection));
  index_[key.hash] = keys_.begin();
  return added.collection.get();
}

void LargeKeys::erase(const KeyRef& key) {
  summaries_.erase(key.hash);
  const auto found = index_.find(key.hash);
  if (found != index_.end() && found->second->key.ref().key == key.key) {
    erase(found->second);
  }
}

LargeKeys::Keys::iterator LargeKeys::erase(Keys::iterator key) {
  discard(std::move(key->collection));
  index_.erase(key->key.hash());
  return keys_.erase(key);
}

void LargeKeys::discard(Shared collection) {
  if (collection->size() >= kHugeElements) {
    discarded_.push_back(std::move(collection));
  }
}

void LargeKeys::drop_if(const std::function<bool(const KeyRef&, const State&)>& is_dropped) {
  std::erase_if(summaries_, [&](const auto& one) {
    return is_dropped(one.second.key.ref(), one.second.state);
  });
  for (auto key = keys_.begin(); key != keys_.end();) {
    key = is_dropped(key->key.ref(), key->collection->summary()) ? erase(key) : std::next(key);
  }
}

void LargeKeys::keep_within(size_t large_bytes_max, size_t huge_bytes_max,
                            const KeyChanges& in_use) {
  if (!std::exchange(may_have_grown_, false) || keys_.empty()) {
    return;
  }
  const size_t most = std::ranges::max_element(keys_, {}, [](const Key& key) {
                        return key.collection->size();
                      })->collection->size();
  bool has_largest = false;
  size_t large_bytes = 0;
  size_t huge_bytes = 0;
  for (auto key = keys_.begin(); key != keys_.end();) {
    const types::Collection& all = *key->collection;
    const bool is_huge = all.size() >= kHugeElements;
    if (is_huge && ((all.size() == most && !std::exchange(has_largest, true)) ||
                    in_use.is_watched(key->key.hash()))) {
      ++key;
      continue;
    }
    size_t& bytes = is_huge ? huge_bytes : large_bytes;
    const bool is_first = bytes == 0;
    bytes += all.memory_bytes();
    const bool stays = is_first || bytes <= (is_huge ? huge_bytes_max : large_bytes_max);
    if (!stays && is_huge) {
      summaries_[key->key.hash()] = {key->key, all.summary(), all.digest(), all.key_size()};
    }
    key = stays ? std::next(key) : erase(key);
  }
}

}  // namespace kindred::core
