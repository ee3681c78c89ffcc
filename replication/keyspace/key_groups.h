#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/keyspace/full_key.h"
#include "replication/keyspace/keyspace.h"

namespace kindred {

/// A rule by which the cluster itself has placed the keys that match `pattern`, a full_pattern(),
/// in one slot. It does not apply to keys with a hash tag or a TOGETHER rule.
struct Colocation {
  std::string pattern;
  SlotIndex slot = 0;
  friend bool operator==(const Colocation&, const Colocation&) = default;
};
/// Rules whose patterns overlap have the same slot.
using Colocations = std::vector<Colocation>;
inline constexpr std::size_t kColocationsMax = 64;

/// Validates rules that were received from a peer or read from disk.
[[nodiscard]] bool is_valid(const Colocations& colocations);
/// Returns whether one of the rules covers all of `pattern`, a full_pattern().
[[nodiscard]] bool is_colocated(const Colocations& colocations, std::string_view pattern);
/// Returns whether the slot of a key name depends only on a part of it in braces.
[[nodiscard]] bool has_hash_tag(std::string_view name);

/// Maps key names to hash slots, applying the rules from KEYSPACE ... TOGETHER that place related
/// keys in the same slot (see Keyspace::together), and then the automatic ones.
class KeyGroups {
 public:
  KeyGroups() = default;
  explicit KeyGroups(const Keyspaces& keyspaces, const Colocations& colocations = {});

  bool empty() const { return rules_.empty(); }
  /// Returns the slot that the first matching rule assigns to the key, or the key's ordinary hash
  /// slot if no rule matches.
  [[nodiscard]] SlotIndex slot_of(DatabaseId database, std::string_view name) const;
  /// Returns the databases in which `other` may map some key to a different slot.
  [[nodiscard]] DatabaseSet differences(const KeyGroups& other) const;

  friend bool operator==(const KeyGroups&, const KeyGroups&) = default;

 private:
  struct Rule {
    DatabaseId database = 0;
    std::string pattern;  // The pattern without its database prefix.
    uint8_t parts = 0;
    std::optional<SlotIndex> slot = {};  // Set for an automatic rule.
    friend bool operator==(const Rule&, const Rule&) = default;
  };
  std::vector<Rule> rules_;  // The TOGETHER rules come first, from the most specific.
};

}  // namespace kindred
