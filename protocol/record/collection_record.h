#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/record/key.h"
#include "replication/causal/state.h"
#include "replication/ports/collection_change.h"

// The storage format of large collections (see docs/design/formats.md). A metadata record, called
// the head, is stored under the collection's key. Each version of each element has its own record,
// so an update writes only what changed.

namespace kindred::record {

/// The metadata record of a large collection, stored under the collection's own key.
struct CollectionHead {
  /// A number that is part of each element's engine key. Rewriting the entire collection changes
  /// the number, which distinguishes the new elements from old ones that await removal.
  uint32_t generation = 0;
  uint64_t change = 0;  // The number of updates since the last full rewrite.
  uint64_t count = 0;   // The number of element records.
  /// A checksum that detects missing or extra element records: the sum of digest_of() over the
  /// elements' dots (write ids).
  uint64_t sum = 0;
  /// The key's version metadata. It contains no values, because the elements are stored separately.
  State state;
};

/// Returns true if `record` is a CollectionHead and not an ordinary record.
[[nodiscard]] bool is_collection_head(std::string_view record);
/// Returns the number of versions (siblings) in a record, reading only its header. Returns 0 if the
/// header is malformed.
[[nodiscard]] uint64_t sibling_count(std::string_view record);

/// These functions encode and decode a large collection's metadata record, with `key_hash` as the
/// checksum seed. Encoding overwrites `out`, and decoding returns false if the record is corrupt.
void encode_collection_head(uint64_t key_hash, const CollectionHead& head, std::string* out);
[[nodiscard]] bool decode_collection_head(uint64_t key_hash, std::string_view record,
                                          CollectionHead* head);

/// Builds the engine key of an element. `record_key` is the engine key of its collection.
void encode_element_key(std::string_view record_key, uint32_t generation, const Dot& dot,
                        std::string* out);
/// Splits an element's engine key into its components. Returns false if it is malformed.
[[nodiscard]] bool decode_element_key(std::string_view stored, std::string* record_key,
                                      uint32_t* generation, Dot* dot);
/// Returns the range of engine keys that holds a collection's elements with the given
/// CollectionHead::generation.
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
/// Decodes an element record. `dot` is the write id from the element's engine key. The value points
/// into `bytes`.
[[nodiscard]] bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling);

/// These functions convert between a collection's engine key and its change key. A write to the
/// change key carries an incremental update, which is turned into element writes before it reaches
/// the disk.
[[nodiscard]] std::string change_key(std::string_view record_key);
[[nodiscard]] std::string record_key_of(std::string_view change_key);
void encode_collection_change(const KeyRef& key, const CollectionChange& change, std::string* out);
/// Decodes an incremental update of a collection. `removed` receives the write ids of the removed
/// elements, and `state` receives the new version metadata and the added elements.
[[nodiscard]] bool decode_collection_change(uint64_t key_hash, std::string_view bytes,
                                            std::vector<Dot>* removed, State* state);

}  // namespace kindred::record
