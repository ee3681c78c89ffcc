#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::types {

/// A query on a string that a replica evaluates, so that only the result crosses the network. A
/// missing key generally counts as an empty string, except for kBitPosition.
struct StringQuery {
  enum class What : uint8_t {
    kLength = 1,   // STRLEN
    kRange,        // GETRANGE: bytes `first` to `last`
    kBit,          // GETBIT: the bit at `first`
    kBitCount,     // BITCOUNT: bits set in the range
    kBitPosition,  // BITPOS: the offset of the first 1 or 0 bit in the range
    kBitfield,     // A read-only BITFIELD, with the output of encode_bitfield() in `program`.
    kEncoding,     // OBJECT ENCODING, for a key of any type.
    kContents,     // DUMP. Returns the string or all elements, with the type in `integer`.
    /// For a key of any type, returns the number of elements in `integer`, and the size of all
    /// stored versions in `value`, as a decimal number of bytes.
    kSize,
    kDistinct,  // PFCOUNT. Returns the cardinality or a `HyperLogLogError`.
  };
  What what = What::kLength;
  int64_t first = 0;  // Negative offsets count from the end.
  int64_t last = -1;
  bool is_in_bits = false;     // The BIT option of BITCOUNT and BITPOS.
  bool is_end_given = false;   // Whether BITPOS has an explicit end offset.
  bool is_set_wanted = false;  // Whether BITPOS searches for a 1 instead of a 0.
  std::string_view program = {};

  friend bool operator==(const StringQuery&, const StringQuery&) = default;
};

/// These convert a query to and from Operation::value (see op_flag::kWantAnswer). Decoding returns
/// false for malformed input. The decoded `program` points into `bytes`.
[[nodiscard]] std::string encode_string_query(const StringQuery& query);
[[nodiscard]] bool decode_string_query(std::string_view bytes, StringQuery* query);

/// Evaluates a query and stores the result in the outcome's `integer` or `value`. `found` is the
/// key's visible value, or null if the key does not exist.
void evaluate_string_query(const StringQuery& query, const Sibling* found, Outcome* outcome);

/// An existing string whose bytes need not be in memory.
struct StringSource {
  uint64_t size = 0;
  /// Returns `count` bytes, which lie within the string.
  std::function<Value(uint64_t offset, uint64_t count)> read;
};

/// Evaluates a query, and reads only the bytes that it needs.
void evaluate_string_query(const StringQuery& query, const StringSource& string, Outcome* outcome);

}  // namespace kindred::types
