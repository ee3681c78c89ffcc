#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kindred::record {

// Kindred's own DUMP format: magic, version, type tag, value and checksum. DUMP uses it for a type
// that has no encoding in Redis's format (protocol/rdb).

[[nodiscard]] std::string encode_native_dump(uint8_t type, std::string_view value);
/// Returns false if the input is invalid. `value` points into `dump`.
[[nodiscard]] bool decode_native_dump(std::string_view dump, uint8_t* type,
                                      std::string_view* value);

}  // namespace kindred::record
