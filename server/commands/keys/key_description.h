#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "server/session/diagnostics/ring_view.h"

namespace kindred::commands {

/// A field or member whose concurrent versions have different values.
struct FieldConflict {
  std::string field;
  size_t versions = 0;
};

/// What a read found in a key or in one of its fields. The methods put it into words for DINSPECT.
/// Their text contains neither key names nor values, and encloses commands in backticks.
struct KeyDescription {
  std::string_view type = "none";
  bool is_field = false;
  std::optional<uint64_t> elements;  // Set if a whole collection is described.
  std::vector<Sibling> versions;     // Oldest first, and empty for a whole collection.
  std::vector<FieldConflict> conflicts;
  bool are_conflicts_unknown = false;  // True if the collection was too large to search.
  bool is_strict = true;               // See Outcome::strict.
  ClientContext context;
  std::string_view resolver = kResolverLww;

  std::string summary() const;
  /// Returns sentences on what clients read and on which writes the context covers.
  std::vector<std::string> explanation(const session::RingView& ring) const;
  /// Returns how to resolve the conflict, or an empty string if there is none.
  std::string_view remedy() const;
};

/// Returns the conflicts among the live elements of the given type, sorted by name.
[[nodiscard]] std::vector<FieldConflict> find_field_conflicts(const State& state, uint8_t type,
                                                              uint64_t now_ms);

}  // namespace kindred::commands
