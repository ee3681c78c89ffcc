#include "server/storage/key_prefetcher.h"

#include <algorithm>

#include "protocol/record/key.h"

namespace kindred::storage {

void KeyPrefetcher::prefetch(plugins::Engine& engine, std::span<const KeyRef> keys) {
  bytes_.resize(std::max(bytes_.size(), keys.size()));
  stored_keys_.clear();
  for (size_t i = 0; i < keys.size(); ++i) {
    record::encode_stored_key(keys[i], &bytes_[i]);
    stored_keys_.emplace_back(bytes_[i]);
  }
  engine.prefetch_all(stored_keys_);
}

}  // namespace kindred::storage
