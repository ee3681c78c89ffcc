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

/// The length of the longest prefix.
inline constexpr std::size_t kLongKeyPrefixBytes = 11;

/// The fields of a full key. `name` is what clients see, and points into the full key.
struct KeyFields {
  DatabaseId database = 0;
  std::string_view name;
};

/// The part of decode_full_key() that is not inlined.
[[nodiscard]] KeyFields decode_key_prefix(std::string_view full_key);

/// The only decoder of full keys. It accepts any bytes. Thread-safe.
inline KeyFields decode_full_key(std::string_view full_key) {
  // Checking the first byte rejects nearly all keys without a function call.
  return full_key.starts_with('\xff') ? decode_key_prefix(full_key) : KeyFields{0, full_key};
}
inline DatabaseId database_of(std::string_view full_key) {
  return decode_full_key(full_key).database;
}
inline std::string_view key_name(std::string_view full_key) {
  return decode_full_key(full_key).name;
}
/// Returns whether `key` starts with a full-key prefix. A client's key name that happens to start
/// with one is escaped by adding another.
inline bool has_key_prefix(std::string_view key) {
  return key_name(key).size() != key.size();
}

/// Returns the key under which `name` is stored in `database`. If necessary, it gets a prefix that
/// identifies the database and makes the key hash to `slot`. Thread-safe.
[[nodiscard]] std::string full_key(DatabaseId database, SlotIndex slot, std::string_view name);
/// Qualifies a keyspace pattern with its database. database_of() and key_name() extract the parts.
[[nodiscard]] std::string full_pattern(DatabaseId database, std::string_view pattern);

}  // namespace kindred
