#pragma once

#include <cstdint>
#include <string_view>

namespace kindred::rdb {

/// Computes the checksum of DUMP payloads and RDB files: reflected CRC-64 with the Jones
/// polynomial. `crc` is the checksum of the preceding bytes, or 0 at the start. Thread-safe.
[[nodiscard]] uint64_t crc64(uint64_t crc, std::string_view bytes);

}  // namespace kindred::rdb
