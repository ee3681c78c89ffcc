#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <variant>

#include "replication/catalog/source.h"

namespace kindred::catalog {

/// The sections of the catalog. Each is flushed, compared and saved on its own.
enum class CatalogKind : uint8_t { kScripts, kLibraries };
inline constexpr CatalogKind kCatalogKinds[] = {CatalogKind::kScripts, CatalogKind::kLibraries};

/// Orders the changes to the catalog. The highest timestamp wins.
struct CatalogStamp {
  uint64_t ms = 0;    // The time on the cluster clock.
  uint64_t node = 0;  // The node that changed a library. Scripts use 0.
  friend auto operator<=>(const CatalogStamp&, const CatalogStamp&) = default;
};

/// The latest change to one script or library.
struct CatalogEntry {
  CatalogStamp stamp;
  bool is_deleted = false;
  /// The script or library. It is null after a deletion, and in a CatalogInventory.
  std::shared_ptr<const Script> source;

  /// Returns `source` for an entry of the kLibraries section, where it is always a Library.
  std::shared_ptr<const Library> library() const {
    return std::static_pointer_cast<const Library>(source);
  }
  /// Returns whether this entry replaces `other`. A deletion wins if the timestamps are equal.
  bool overrides(const CatalogEntry& other) const {
    return stamp != other.stamp ? stamp > other.stamp : is_deleted && !other.is_deleted;
  }
  friend bool operator==(const CatalogEntry&, const CatalogEntry&) = default;
};

/// Some or all entries of one section. Nodes send these to each other and save them to disk.
struct CatalogUpdate {
  CatalogKind kind = CatalogKind::kScripts;
  /// The timestamp of the section's last flush. Only newer entries are valid.
  CatalogStamp flushed = {};
  /// The entries, keyed by a script's SHA-1 or a library's name.
  std::map<std::string, CatalogEntry, std::less<>> entries = {};
  friend bool operator==(const CatalogUpdate&, const CatalogUpdate&) = default;
};

/// Starts a comparison. A receiver whose own digest differs replies with a CatalogInventory.
struct CatalogDigest {
  CatalogKind kind = CatalogKind::kScripts;
  uint64_t digest = 0;
  friend bool operator==(const CatalogDigest&, const CatalogDigest&) = default;
};

/// Lists the sender's entries without their source code. The receiver replies with the entries that
/// the sender lacks. If it lacks some itself, it also sends its own inventory with `is_reply` set.
struct CatalogInventory {
  bool is_reply = false;
  uint64_t free_bytes = 0;  // The size of the largest entry that the sender would accept.
  CatalogUpdate listed;
  friend bool operator==(const CatalogInventory&, const CatalogInventory&) = default;
};

using CatalogMessage = std::variant<CatalogDigest, CatalogInventory, CatalogUpdate>;

}  // namespace kindred::catalog
