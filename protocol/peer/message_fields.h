#pragma once

#include <concepts>
#include <type_traits>
#include "protocol/record/bytes.h"
#include "protocol/record/zero_copy_scope.h"
#include "replication/ports/messages.h"

// Codecs for fields that many peer messages share. Malformed input marks the ByteReader as failed.

namespace kindred::peer {

/// Lets one field list serve both the encoder, which passes a const object, and the decoder.
template <typename T, typename Plain>
concept MaybeConst = std::same_as<std::remove_const_t<T>, Plain>;

template <typename Enum>
char* store_enum(char* to, Enum value) {
  return record::store_le(to, static_cast<uint8_t>(value));
}

inline char* store_sized(char* to, std::string_view bytes) {
  return record::store_bytes(record::store_varint(to, bytes.size()), bytes);
}

inline char* store_sized_payload(char* to, std::string_view bytes) {
  return record::store_payload(record::store_varint(to, bytes.size()), bytes);
}

inline uint8_t read_flag_byte(record::ByteReader& reader, uint8_t all) {
  const uint8_t flags = reader.u8();
  if ((flags & ~all) != 0) {
    reader.fail();
  }
  return flags;
}

// Reads a one-byte enum value. A value outside [first, last] marks the reader as failed and returns
// `first`, so callers never see an invalid enumerator.
template <typename Enum>
Enum read_enum(record::ByteReader& reader, Enum first, Enum last) {
  const uint8_t value = reader.u8();
  if (value < static_cast<uint8_t>(first) || value > static_cast<uint8_t>(last)) {
    reader.fail();
    return first;
  }
  return static_cast<Enum>(value);
}

}  // namespace kindred::peer
