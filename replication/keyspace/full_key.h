#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "replication/ring/slot.h"

namespace kindred {

// Clients identify a key by database and name, and storage identifies it by its full key. The full
// key is usually just the name. If the key is not in database 0, or is not in the slot that its
// name hashes to, the name gets a prefix: a marker, the database id and a hash tag that selects the
// slot. See docs/design/membership.md.

/// The permanent id of a database. Initially it equals the index that clients pass to SELECT.
/// SWAPDB changes a database's index but not its id.
using DatabaseId = uint8_t;
/// Every node can store this many databases. The `databases` directive limits only its clients.
inline constexpr unsigned kDatabases = 256;
/// The number of databases whose keys have the short prefix.
inline constexpr unsigned kBasicDatabases = 16;

/// A set of databases, in which bit i stands for the database with id i.
using DatabaseSet = std::bitset<kDatabases>;
inline const DatabaseSet kAllDatabases = DatabaseSet().set();
inline DatabaseSet only_database(DatabaseId id) {
  return DatabaseSet().set(id);
}
inline bool has_database(const DatabaseSet& set, DatabaseId id) {
  return set[id];
}

inline constexpr std::string_view kKeyMark = "\xff\xfeKdb";
inline constexpr std::size_t kKeyPrefixBytes = kKeyMark.size() + 5;
/// The length of the prefix for a database id of kBasicDatabases or more.
inline constexpr std::size_t kLongKeyPrefixBytes = kKeyPrefixBytes + 1;

/// Returns whether `key` starts with a full-key prefix. A client's key name that happens to start
/// with one is escaped by adding another.
inline bool has_key_prefix(std::string_view key) {
  // Checking the first byte rejects nearly all keys without a function call.
  return key.size() >= kKeyPrefixBytes && key.front() == kKeyMark.front() &&
         key.starts_with(kKeyMark) &&
         static_cast<uint8_t>(key[kKeyMark.size()]) < kBasicDatabases &&
         key[kKeyMark.size() + 1] == '{' && key[kKeyPrefixBytes - 1] == '}';
}

struct KeyPrefix {
  DatabaseId database = 0;
  uint8_t bytes = 0;
};
/// Decodes the prefix of a key for which has_key_prefix() is true. Thread-safe.
KeyPrefix read_key_prefix(std::string_view full_key);

inline DatabaseId database_of(std::string_view full_key) {
  return has_key_prefix(full_key) ? read_key_prefix(full_key).database : 0;
}
/// Returns the name that clients see, as a view into `full_key`.
inline std::string_view key_name(std::string_view full_key) {
  return has_key_prefix(full_key) ? full_key.substr(read_key_prefix(full_key).bytes) : full_key;
}

/// Returns the key under which `name` is stored in `database`. If necessary, it gets a prefix that
/// identifies the database and makes the key hash to `slot`. Thread-safe.
[[nodiscard]] std::string full_key(DatabaseId database, SlotIndex slot, std::string_view name);
/// Qualifies a keyspace pattern with its database. database_of() and key_name() extract the parts.
[[nodiscard]] std::string full_pattern(DatabaseId database, std::string_view pattern);

}  // namespace kindred
