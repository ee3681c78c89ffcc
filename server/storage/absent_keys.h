#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace kindred {

/// A small cache of keys that are known to be absent from the engine. A miss is the engine's most
/// expensive lookup, and a read-modify-write of a new key performs it twice. `hash` is
/// KeyRef::hash. Not thread-safe.
class AbsentKeys {
 public:
  bool contains(uint64_t hash, std::string_view stored_key) const {
    const size_t place = hash % kPlaces;
    return hashes_[place] == hash && keys_[place] == stored_key;
  }
  /// Records that the key is absent, possibly evicting another key.
  void add(uint64_t hash, std::string_view stored_key) {
    if (stored_key.size() <= kKeyBytesMax) {
      hashes_[hash % kPlaces] = hash;
      keys_[hash % kPlaces].assign(stored_key);
    }
  }
  /// Must be called whenever a key is written.
  void forget(uint64_t hash) {
    if (hashes_[hash % kPlaces] == hash) {
      keys_[hash % kPlaces].clear();
    }
  }

 private:
  static constexpr size_t kPlaces = 256;
  static constexpr size_t kKeyBytesMax = 256;

  std::array<uint64_t, kPlaces> hashes_{};
  std::array<std::string, kPlaces> keys_;
};

}  // namespace kindred
