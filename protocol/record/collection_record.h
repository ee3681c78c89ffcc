#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/record/key.h"
#include "replication/causal/state.h"
#include "replication/ports/collection_change.h"

// The storage format of large collections (see docs/design/formats.md). A head record is stored
// under the collection's key, and each element version (sibling) has its own record, so an update
// writes only what changed.

namespace kindred {

/// The metadata record of a large collection, stored under the collection's own key.
struct CollectionHead {
  /// The generation number, which is also part of each element's key. Rewriting the entire
  /// collection starts a new generation.
  uint32_t generation = 0;
  uint64_t change = 0;  // The number of updates applied in this generation.
  uint64_t count = 0;   // The number of element records.
  uint64_t sum = 0;     // The sum of digest_of() over the elements' dots.
  State state;          // The causal context and floor, without any siblings.
};

/// Returns true if `record` is a CollectionHead and not an ordinary record.
[[nodiscard]] bool is_collection_head(std::string_view record);
/// Returns the sibling count from a record's header, or 0 if the header is malformed.
[[nodiscard]] uint64_t sibling_count(std::string_view record);

/// These functions encode and decode a head record, with `key_hash` as the checksum seed. Encoding
/// overwrites `out`, and decoding returns false if the record is corrupt.
void encode_collection_head(uint64_t key_hash, const CollectionHead& head, std::string* out);
[[nodiscard]] bool decode_collection_head(uint64_t key_hash, std::string_view record,
                                          CollectionHead* head);

/// Builds the engine key of an element. `record_key` is the engine key of its collection.
void encode_element_key(std::string_view record_key, uint32_t generation, const Dot& dot,
                        std::string* out);
/// Splits an element's engine key into its components. Returns false if it is malformed.
[[nodiscard]] bool decode_element_key(std::string_view stored, std::string* record_key,
                                      uint32_t* generation, Dot* dot);
/// Returns the key range of the elements in one generation of a collection.
[[nodiscard]] StoredKeyRange elements_range(std::string_view record_key, uint32_t generation);
/// Returns the key range of the elements of all collections.
[[nodiscard]] StoredKeyRange all_elements_range();
/// Extracts the key hash from the engine key of a record or a collection change.
[[nodiscard]] uint64_t hash_in(std::string_view stored_key);
/// Returns a KeyRef with only its hash set, which is enough to compute a record's checksum.
[[nodiscard]] KeyRef key_with_hash(std::string_view stored_key);
[[nodiscard]] inline bool has_kind(std::string_view stored_key, StoredKind kind) {
  return !stored_key.empty() && stored_key.front() == static_cast<char>(kind);
}

void encode_element(const Sibling& sibling, std::string* out);
/// Decodes an element, given the dot from its key. The value points into `bytes`.
[[nodiscard]] bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling);

/// These functions convert between a record's engine key and the pseudo-key that carries an
/// incremental change to it.
[[nodiscard]] std::string change_key(std::string_view record_key);
[[nodiscard]] std::string record_key_of(std::string_view change_key);
void encode_collection_change(const KeyRef& key, const CollectionChange& change, std::string* out);
/// Decodes an incremental change. `state` receives the new causal metadata and the added siblings.
[[nodiscard]] bool decode_collection_change(uint64_t key_hash, std::string_view bytes,
                                            std::vector<Dot>* removed, State* state);

}  // namespace kindred
