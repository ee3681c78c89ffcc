#pragma once

#include <cstdint>
#include <string_view>

namespace kindred {

/// Decodes the DUMP format of early Kindred releases: magic, version, type, value and checksum. The
/// current format is in protocol/rdb. Returns false if the input is invalid. `value` points into
/// `dump`. Thread-safe.
[[nodiscard]] bool decode_old_dump(std::string_view dump, uint8_t* type, std::string_view* value);

}  // namespace kindred
