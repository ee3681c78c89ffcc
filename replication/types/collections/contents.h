#pragma once

#include <string_view>

#include "replication/types/key.h"

namespace kindred::types {

// Functions that read or replace the whole value of a key of any type. The comment on class Key
// describes how such functions report errors.

/// Returns a string's bytes, or a collection's items as ItemWriter encodes them: each element's
/// name, followed by its value if the type has values. A hash may have one more item, with the
/// expiry times of its fields (see field_expiries_in()).
[[nodiscard]] Value contents_of(Key& key);

/// Replaces the key with a collection that has these items. An `expire_at_ms` of 0 selects the
/// keyspace's default TTL.
void replace_contents(Key& key, uint8_t type, Names items, uint64_t expire_at_ms);

/// Returns the OBJECT ENCODING of a key that exists.
[[nodiscard]] std::string_view encoding_of(Key& key);

}  // namespace kindred::types
