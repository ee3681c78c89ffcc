#include "replication/core/store/damaged_keys.h"

#include <algorithm>

namespace kindred::core {

namespace {

constexpr size_t kDamagedKeysMax = 1024;

}  // namespace

DamagedKeys::Entry* DamagedKeys::find(uint64_t key_hash) {
  const auto found = entries_.find(key_hash);
  return found == entries_.end() ? nullptr : &found->second;
}

/// Returns the key's entry, or null if there is no room. Lost keys make room for others.
DamagedKeys::Entry* DamagedKeys::add(const KeyRef& key) {
  if (!contains(key.hash) && entries_.size() >= kDamagedKeysMax) {
    const auto lost =
        std::ranges::find_if(entries_, [](const auto& one) { return one.second.is_lost; });
    if (lost == entries_.end()) {
      return nullptr;
    }
    forget(lost->first);
  }
  return &entries_.try_emplace(key.hash, Entry{KeyHolder(key)}).first->second;
}

bool DamagedKeys::report(const KeyRef& key, Damage damage) {
  const bool is_known = contains(key.hash) && entries_.at(key.hash).damage >= damage;
  if (Entry* entry = add(key); entry != nullptr) {
    if (!is_known) {
      *entry = {KeyHolder(key), damage};
    }
    wanted_.insert(key.hash);
  }
  return !is_known;
}

void DamagedKeys::set_lost(const KeyRef& key) {
  if (Entry* entry = add(key); entry != nullptr) {
    entry->is_lost = true;
    wanted_.erase(key.hash);
  }
}

}  // namespace kindred::core
