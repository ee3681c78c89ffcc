#pragma once

#include "protocol/record/bytes.h"
#include "replication/ports/messages.h"

// Fields that many messages have. What is malformed fails the reader.

namespace kindred {

// Values outside an enumeration's range are malformed: a switch over it may rely on that.
template <typename Enum>
Enum read_enum(ByteReader& reader, Enum first, Enum last) {
  const uint8_t value = reader.u8();
  if (value < static_cast<uint8_t>(first) || value > static_cast<uint8_t>(last)) {
    reader.fail();
    return first;
  }
  return static_cast<Enum>(value);
}

inline Durability read_durability(ByteReader& reader) {
  return read_enum(reader, Durability::kMemory, Durability::kSynced);
}
inline FetchStatus read_fetch_status(ByteReader& reader) {
  return read_enum(reader, FetchStatus::kOk, FetchStatus::kNoHint);
}

inline Rounds read_rounds(ByteReader& reader) {
  const Round committed = reader.varint();
  const Round above = reader.varint();
  if (above > ~committed) {
    reader.fail();
    return {};
  }
  return {committed, committed + above};
}

}  // namespace kindred
