#include "protocol/rdb/crc64.h"

#include <array>
#include <cstddef>

#include "replication/base/bytes.h"

namespace kindred::rdb {

namespace {

// The Jones polynomial 0xad93d23594c935a9 with its bits reversed.
constexpr uint64_t kPolynomial = 0x95ac9329ac4bc9b5ULL;
constexpr size_t kStride = sizeof(uint64_t);

using Tables = std::array<std::array<uint64_t, 256>, kStride>;

/// Builds the slicing-by-8 tables. Table n holds the CRC of a byte that is followed by n zero
/// bytes.
constexpr Tables make_tables() {
  Tables tables{};
  for (uint64_t byte = 0; byte < 256; ++byte) {
    uint64_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) {
      crc = (crc >> 1) ^ ((crc & 1) != 0 ? kPolynomial : 0);
    }
    tables[0][byte] = crc;
  }
  for (size_t i = 1; i < kStride; ++i) {
    for (size_t byte = 0; byte < 256; ++byte) {
      const uint64_t before = tables[i - 1][byte];
      tables[i][byte] = (before >> 8) ^ tables[0][before & 0xff];
    }
  }
  return tables;
}

constexpr Tables kTables = make_tables();

}  // namespace

uint64_t crc64(uint64_t crc, std::string_view bytes) {
  for (; bytes.size() >= kStride; bytes.remove_prefix(kStride)) {
    crc ^= load_le<uint64_t>(bytes.data());
    uint64_t next = 0;
    for (size_t i = 0; i < kStride; ++i) {
      next ^= kTables[kStride - 1 - i][(crc >> (8 * i)) & 0xff];
    }
    crc = next;
  }
  for (const char byte : bytes) {
    crc = (crc >> 8) ^ kTables[0][(crc ^ static_cast<uint8_t>(byte)) & 0xff];
  }
  return crc;
}

}  // namespace kindred::rdb
