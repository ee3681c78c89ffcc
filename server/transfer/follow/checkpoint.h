#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace kindred::transfer {

/// A point between two commands of a replication stream.
struct StreamPosition {
  std::string replication_id = {};  // Empty if only a new snapshot can continue the import.
  uint64_t offset = 0;              // The number of bytes before this point.
  uint64_t database = 0;            // The database that the stream has selected.

  bool operator==(const StreamPosition&) const = default;
};

/// The state of a live import. It is stored in the target, in the same transaction as the data.
struct Checkpoint {
  uint64_t sequence = 0;  // The number of transactions so far.
  StreamPosition position;
  std::string source;                    // The source's address.
  std::string slots;                     // See SourceSlots::text().
  std::set<uint64_t> databases;          // The target's databases that belong to the import.
  std::set<std::string> kept_libraries;  // The function libraries that the target had before.
  bool has_field_ttls = false;           // Whether a hash field has ever had a TTL.
  bool is_releasing = false;             // Whether true expiry times are being restored.

  bool operator==(const Checkpoint&) const = default;

  std::string encode() const;
  /// Returns nullopt if `text` is not a result of encode().
  static std::optional<Checkpoint> decode(const std::string& text);
};

}  // namespace kindred::transfer
