#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "replication/ports/key_holder.h"

namespace kindred::core {

enum class Damage : uint8_t {
  kPages,   // A page may be damaged. DamageRepair verifies that first.
  kRecord,  // The key certainly cannot be loaded.
};

/// The keys of a shard whose stored data is damaged, by key hash. Whatever meets damage reports it
/// here, and maintenance::DamageRepair works off the entries (docs/design/storage.md). Their number
/// is limited, and nothing is stored, because a key that was left out is reported when it is next
/// read.
class DamagedKeys {
 public:
  /// A key counts as lost only after this many attempts to repair it, because a peer may be about
  /// to apply a write or to finish its own repair. Requests wait that long.
  static constexpr uint32_t kQuickAttempts = 4;

  struct Entry {
    KeyHolder key;
    Damage damage = Damage::kPages;
    bool is_lost = false;     // Every replica was asked, and none has a good copy.
    bool blocks_log = false;  // A committed write cannot be applied to the lost key.
    uint32_t attempts = 0;
    uint64_t due_us = 0;  // The earliest time of the next attempt.
  };

  /// Asks for an attempt to repair the key. Returns false if this damage was already known.
  bool report(const KeyRef& key, Damage damage);
  /// Records that the key has no good copy. It is not repaired until it is reported again.
  void set_lost(const KeyRef& key);
  void forget(uint64_t key_hash) {
    entries_.erase(key_hash);
    wanted_.erase(key_hash);
  }

  Entry* find(uint64_t key_hash);
  bool contains(uint64_t key_hash) const { return entries_.contains(key_hash); }
  bool is_lost(uint64_t key_hash) const {
    return contains(key_hash) && entries_.at(key_hash).is_lost;
  }
  /// Returns true if a request that failed on the key should wait and try again.
  bool is_repairing(uint64_t key_hash) const {
    return contains(key_hash) && !is_lost(key_hash) &&
           entries_.at(key_hash).attempts < kQuickAttempts;
  }
  const std::map<uint64_t, Entry>& entries() const { return entries_; }
  /// Returns the hashes of the keys that wait for an attempt.
  const std::set<uint64_t>& wanted() const { return wanted_; }

 private:
  Entry* add(const KeyRef& key);

  std::map<uint64_t, Entry> entries_;
  std::set<uint64_t> wanted_;
};

}  // namespace kindred::core
