#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/types/string/bitfield.h"

namespace kindred::types {

/// An existing string whose bytes need not be in memory.
struct StringSource {
  uint64_t size = 0;
  /// Returns `count` bytes, which lie within the string.
  std::function<Value(uint64_t offset, uint64_t count)> read;
};

/// The range of BITCOUNT or BITPOS.
struct BitRange {
  int64_t first = 0;  // Negative offsets count from the end.
  int64_t last = -1;
  bool is_in_bits = false;    // The BIT option.
  bool is_end_given = false;  // Whether BITPOS has an explicit end offset.
};

// These read only the bytes that they need.

/// Returns a substring by the rules of GETRANGE: negative offsets count from the end, and both
/// offsets are clamped to the string.
[[nodiscard]] Value slice(const StringSource& string, int64_t first, int64_t last);
[[nodiscard]] int64_t bit_count(const StringSource& string, const BitRange& range);
/// Executes BITPOS. As in Redis, a search for 0 without an end offset treats the string as padded
/// with zeros.
[[nodiscard]] int64_t bit_position(const StringSource& string, const BitRange& range, bool is_set);
/// Executes one GET of BITFIELD.
[[nodiscard]] BitfieldResult field_at(const StringSource& string, const BitfieldOp& field);
/// Returns the OBJECT ENCODING that Redis would report.
[[nodiscard]] std::string_view encoding_of(const StringSource& string);

}  // namespace kindred::types
