#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/record/key.h"
#include "replication/causal/state.h"
#include "replication/ports/collection_change.h"

// How an engine keeps a large collection (docs/design/formats.md): a head under the key of its
// record, and a record for each sibling, so that a change writes what changed.

namespace kindred {

/// What lies under the key of the record.
struct CollectionHead {
  uint32_t life =
      0;  // its elements' records have the same number; a new full record gets a new one
  uint64_t change = 0;  // of this life, from 0
  uint64_t count = 0;   // of its siblings
  uint64_t sum = 0;     // of digest_of() their dots
  State state;          // context and floor alone
};

/// Whether the record of a key is a head.
[[nodiscard]] bool is_collection_head(std::string_view record);
/// How many siblings a record has, told by its first bytes; 0 where it has none, or is damaged.
[[nodiscard]] uint64_t sibling_count(std::string_view record);

/// `key_hash`: of the key, with which checksums are made. Encoding replaces `out`. Decoding is
/// false for what is damaged.
void encode_collection_head(uint64_t key_hash, const CollectionHead& head, std::string* out);
[[nodiscard]] bool decode_collection_head(uint64_t key_hash, std::string_view record,
                                          CollectionHead* head);

/// An element's key. `record_key`: that of its collection's record.
void encode_element_key(std::string_view record_key, uint32_t life, const Dot& dot,
                        std::string* out);
/// `record_key` is replaced.
[[nodiscard]] bool decode_element_key(std::string_view stored, std::string* record_key,
                                      uint32_t* life, Dot* dot);
/// The elements of one life of a collection.
[[nodiscard]] StoredKeyRange elements_range(std::string_view record_key, uint32_t life);
/// All elements there are.
[[nodiscard]] StoredKeyRange all_elements_range();
/// The hash that lies in the key of a record or a change.
[[nodiscard]] uint64_t hash_in(std::string_view stored_key);
/// What the checksum of a record needs of its key: nothing else is set.
[[nodiscard]] KeyRef key_with_hash(std::string_view stored_key);
[[nodiscard]] inline bool has_kind(std::string_view stored_key, StoredKind kind) {
  return !stored_key.empty() && stored_key.front() == static_cast<char>(kind);
}

void encode_element(const Sibling& sibling, std::string* out);
/// `dot`: of its key. The value borrows `bytes`.
[[nodiscard]] bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling);

/// The key under which a change of the record goes to the engine, and back.
[[nodiscard]] std::string change_key(std::string_view record_key);
[[nodiscard]] std::string record_key_of(std::string_view change_key);
void encode_collection_change(const KeyRef& key, const CollectionChange& change, std::string* out);
/// `state`: the head, and the siblings that are added.
[[nodiscard]] bool decode_collection_change(uint64_t key_hash, std::string_view bytes,
                                            std::vector<Dot>* removed, State* state);

}  // namespace kindred
