#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/keyspace/full_key.h"
#include "replication/keyspace/keyspace.h"

namespace kindred {

/// The slots of keys, where keyspaces keep some together (Keyspace::together).
class KeyGroups {
 public:
  KeyGroups() = default;
  explicit KeyGroups(const Keyspaces& keyspaces);

  bool empty() const { return rules_.empty(); }
  /// That of the key's group; key_slot() of the name where it is in none.
  [[nodiscard]] SlotIndex slot_of(DatabaseId database, std::string_view name) const;
  /// Those in which a key may have another slot by `other`.
  [[nodiscard]] DatabaseSet differences(const KeyGroups& other) const;

  friend bool operator==(const KeyGroups&, const KeyGroups&) = default;

 private:
  struct Rule {
    DatabaseId database = 0;
    std::string pattern;  // without its database
    uint8_t parts = 0;
    friend bool operator==(const Rule&, const Rule&) = default;
  };
  std::vector<Rule> rules_;  // the closest first
};

}  // namespace kindred
