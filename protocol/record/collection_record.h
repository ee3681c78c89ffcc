#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/causal/state.h"

namespace kindred::record {

// Decoders for the large collections of host layout 1, which a node converts when it opens them
// (see docs/design/formats.md). That layout has a metadata record under the collection's key, and
// one record for each element. The decoders return false for corrupt input.

/// The metadata record of a large collection.
struct CollectionHead {
  /// A part of each element's engine key. Elements of other generations are obsolete.
  uint32_t generation = 0;
  uint64_t count = 0;  // The number of element records.
  uint64_t sum = 0;    // The sum of digest_of() over the elements' dots.
  State state;         // The key's version metadata, without elements.
};

[[nodiscard]] bool decode_collection_head(uint64_t key_hash, std::string_view record,
                                          CollectionHead* head);

/// Splits an element's engine key. `record_key` receives the engine key of its collection.
[[nodiscard]] bool decode_element_key(std::string_view stored, std::string* record_key,
                                      uint32_t* generation, Dot* dot);

/// Returns the range of engine keys that holds one generation of a collection's elements.
[[nodiscard]] StoredKeyRange elements_range(std::string_view record_key, uint32_t generation);

/// Decodes an element record. `dot` comes from its engine key. The value points into `bytes`.
[[nodiscard]] bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling);

}  // namespace kindred::record
