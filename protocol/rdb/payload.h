#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/rdb/fields.h"
#include "replication/base/result.h"
#include "replication/causal/state.h"
#include "replication/types/items.h"

namespace kindred::rdb {

/// A decoded value, independent of its RDB encoding.
struct Contents {
  uint8_t type = kTypeString;
  std::string_view string;  // A string that was stored verbatim. It points into the payload.
  std::string unpacked;     // A string that was compressed or encoded as an integer.
  types::ItemWriter items;  // A collection's items, in the format of types::contents_of().
};

/// Builds a DUMP payload: the value, the RDB version and a checksum. `contents` has the format of
/// types::contents_of().
[[nodiscard]] std::string encode_payload(uint8_t type, std::string_view contents);

/// Appends the footer, which holds the RDB version and checksum, to an encoded value.
void end_payload(uint16_t version, std::string* payload);

struct ContentLimits {
  uint64_t bytes_max = 512ULL << 20;
  size_t elements_max = SIZE_MAX;
};

/// The size of the footer, which holds the RDB version and checksum.
inline constexpr size_t kFooterBytes = sizeof(uint16_t) + sizeof(uint64_t);
/// Returns true if the payload ends in a footer with a correct checksum.
[[nodiscard]] bool has_valid_footer(std::string_view payload);
/// Returns the RDB version of a payload with a valid footer.
[[nodiscard]] uint16_t version_of(std::string_view payload);
/// Returns true if `bytes` has a non-empty body and a valid footer.
[[nodiscard]] bool is_payload(std::string_view bytes);

/// Decodes a RESTORE payload that has passed is_payload(). Newer RDB versions are accepted because
/// existing encodings never change, but unknown value types are rejected. `limits` bounds time and
/// memory for any input. Thread-safe.
[[nodiscard]] DecodeError decode_payload(std::string_view payload, const ContentLimits& limits,
                                         Contents* contents);

/// Decodes Kindred's own DUMP format, which encode_payload() uses for a type that Redis lacks:
/// magic, version, type tag, value and checksum. Returns false if the input is invalid. `value`
/// points into `dump`.
[[nodiscard]] bool decode_native_dump(std::string_view dump, uint8_t* type,
                                      std::string_view* value);

/// Describes the unsupported value after decode_payload() has returned kUnknownType.
[[nodiscard]] std::string describe_unsupported_value(std::string_view payload);

/// Builds a FUNCTION DUMP payload that Redis 7.0 accepts: the library sources, the RDB version and
/// a checksum.
[[nodiscard]] std::string encode_functions(std::span<const std::string_view> libraries);

/// Extracts the library sources from a FUNCTION RESTORE payload, up to `bytes_max` in total. An
/// error has the text that Redis uses. Thread-safe.
Result<std::vector<std::string>> decode_functions(std::string_view payload, uint64_t bytes_max);

}  // namespace kindred::rdb
