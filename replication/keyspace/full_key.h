#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "replication/ring/slot.h"

namespace kindred {

// A client knows a key by its database and its name. The store knows it by its full key. Mostly
// that is the name. A key of another database than the first, or in another slot than its name has,
// gets a prefix: a mark, the database, and a hash tag that gives the slot. docs/design/databases.md

/// Names a database for good. SELECT takes its number, which is the same until a SWAPDB.
using DatabaseId = uint8_t;
inline constexpr DatabaseId kDatabases = 16;

/// A bit for each DatabaseId.
using DatabaseSet = uint16_t;
inline constexpr DatabaseSet kAllDatabases = 0xffff;
constexpr DatabaseSet only_database(DatabaseId id) {
  return static_cast<DatabaseSet>(1U << id);
}
constexpr bool has_database(DatabaseSet set, DatabaseId id) {
  return (set & only_database(id)) != 0;
}

inline constexpr std::string_view kKeyMark = "\xff\xfeKdb";
inline constexpr std::size_t kKeyPrefixBytes = kKeyMark.size() + 5;

/// A client's name that looks so gets a prefix too.
inline bool has_key_prefix(std::string_view key) {
  // The first byte settles it for nearly all keys, without a call.
  return key.size() >= kKeyPrefixBytes && key.front() == kKeyMark.front() &&
         key.starts_with(kKeyMark) && static_cast<uint8_t>(key[kKeyMark.size()]) < kDatabases &&
         key[kKeyMark.size() + 1] == '{' && key[kKeyPrefixBytes - 1] == '}';
}
inline DatabaseId database_of(std::string_view full_key) {
  return has_key_prefix(full_key) ? static_cast<DatabaseId>(full_key[kKeyMark.size()]) : 0;
}
/// Views `full_key`.
inline std::string_view key_name(std::string_view full_key) {
  return has_key_prefix(full_key) ? full_key.substr(kKeyPrefixBytes) : full_key;
}

/// key_slot() of the result is `slot`. Any thread.
[[nodiscard]] std::string full_key(DatabaseId database, SlotIndex slot, std::string_view name);
/// A keyspace's pattern with its database; database_of() and key_name() take it apart again.
[[nodiscard]] std::string full_pattern(DatabaseId database, std::string_view pattern);

}  // namespace kindred
