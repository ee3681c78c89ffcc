#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "replication/causal/field_ttl.h"
#include "replication/pages/element_tree.h"

namespace kindred::types {

/// Maintains the second tree of a paged hash, and holds the totals that the hash's head stores
/// about it. The tree has one entry, whose value is the name, for each field with an expiry time.
/// First come the names that have only TTL records, then the retired fields, and then the others by
/// expiry time. The methods may throw pages::PageFault.
struct FieldExpiryIndex {
  uint64_t records = 0;  // The number of TTL records in the hash.
  uint64_t orphans = 0;  // The number of names that have TTL records but no versions.
  uint64_t retired = 0;
  /// The earliest and the latest expiry time of the remaining entries, or 0 if there are none.
  uint64_t first_ms = 0;
  uint64_t last_ms = 0;

  /// Returns the number of entries whose removal needs no event.
  uint64_t leftovers() const { return orphans + retired; }
  /// Returns the rank of the first entry that has not expired at `now_ms`.
  [[nodiscard]] size_t first_unexpired(const pages::ElementTree& tree, uint64_t now_ms) const;
  /// Records that a version or a TTL record of the field was added or removed.
  void update(std::string_view name, const ResolvedField& before, const ResolvedField& after,
              pages::ElementTree* tree);
};

}  // namespace kindred::types
