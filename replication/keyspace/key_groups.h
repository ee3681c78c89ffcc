#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/keyspace/full_key.h"
#include "replication/keyspace/keyspace.h"

namespace kindred {

/// Maps key names to hash slots, applying the rules from KEYSPACE ... TOGETHER that place related
/// keys in the same slot (see Keyspace::together).
class KeyGroups {
 public:
  KeyGroups() = default;
  explicit KeyGroups(const Keyspaces& keyspaces);

  bool empty() const { return rules_.empty(); }
  /// Returns the slot that the most specific matching TOGETHER rule assigns to the key, or the
  /// key's ordinary hash slot if no rule matches.
  [[nodiscard]] SlotIndex slot_of(DatabaseId database, std::string_view name) const;
  /// Returns the databases in which `other` may map some key to a different slot.
  [[nodiscard]] DatabaseSet differences(const KeyGroups& other) const;

  friend bool operator==(const KeyGroups&, const KeyGroups&) = default;

 private:
  struct Rule {
    DatabaseId database = 0;
    std::string pattern;  // The pattern without its database prefix.
    uint8_t parts = 0;
    friend bool operator==(const Rule&, const Rule&) = default;
  };
  std::vector<Rule> rules_;  // Sorted with the most specific pattern first.
};

}  // namespace kindred
