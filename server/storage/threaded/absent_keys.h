#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace kindred::storage {

/// A small cache of keys that are known to be absent from the engine. Looking up a missing key is
/// the engine's most expensive kind of read, and without this cache a read-modify-write of a new
/// key would do so twice. The `hash` arguments are KeyRef::hash. This class is not thread-safe.
class AbsentKeys {
 public:
  bool contains(uint64_t hash, std::string_view stored_key) const {
    const size_t index = hash % kCapacity;
    return hashes_[index] == hash && keys_[index] == stored_key;
  }
  /// Records that the key is absent, possibly evicting another key.
  void add(uint64_t hash, std::string_view stored_key) {
    if (stored_key.size() <= kKeyBytesMax) {
      hashes_[hash % kCapacity] = hash;
      keys_[hash % kCapacity].assign(stored_key);
    }
  }
  /// Removes a key from the cache. This must be called whenever a key is written.
  void forget(uint64_t hash) {
    if (hashes_[hash % kCapacity] == hash) {
      keys_[hash % kCapacity].clear();
    }
  }

 private:
  static constexpr size_t kCapacity = 256;
  static constexpr size_t kKeyBytesMax = 256;

  std::array<uint64_t, kCapacity> hashes_{};
  std::array<std::string, kCapacity> keys_;
};

}  // namespace kindred::storage
