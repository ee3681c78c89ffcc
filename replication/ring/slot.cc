#include "replication/ring/slot.h"

#include <array>

namespace kindred {
namespace {

constexpr std::uint16_t kPolynomial = 0x1021;
constexpr std::size_t kBlockBytes = 8;

// kCrcTables[k][b] is the CRC of byte b followed by k zero bytes.
constexpr auto kCrcTables = [] {
  std::array<std::array<std::uint16_t, 256>, kBlockBytes> tables{};
  for (unsigned byte = 0; byte < 256; ++byte) {
    auto crc = static_cast<std::uint16_t>(byte << 8);
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) {
        crc = static_cast<std::uint16_t>(crc << 1 ^ ((crc & 0x8000) != 0 ? kPolynomial : 0));
      }
      table[byte] = crc;
    }
  }
  return tables;
}();

// Every request hashes its key, so this processes eight bytes per step ("slicing-by-8"). The CPU
// can overlap those table lookups, which it cannot do in a byte-wise CRC such as Boost's.
std::uint16_t crc16(std::string_view text) {
  const auto lookup = [&text](std::size_t zeros, std::size_t index, unsigned crc_byte = 0) {
    return kCrcTables[zeros][static_cast<std::uint8_t>(text[index]) ^ crc_byte];
  };
  std::uint16_t crc = 0;
  for (; text.size() >= kBlockBytes; text.remove_prefix(kBlockBytes)) {
    crc = lookup(7, 0, crc >> 8) ^ lookup(6, 1, crc & 0xff) ^ lookup(5, 2) ^ lookup(4, 3) ^
          lookup(3, 4) ^ lookup(2, 5) ^ lookup(1, 6) ^ lookup(0, 7);
  }
  for (std::size_t i = 0; i < text.size(); ++i) {
    crc = static_cast<std::uint16_t>(crc << 8 ^ lookup(0, i, crc >> 8));
  }
  return crc;
}

std::string_view hash_tag(std::string_view key) {
  const std::size_t open = key.find('{');
  if (open == std::string_view::npos) {
    return key;
  }
  const std::size_t close = key.find('}', open + 1);
  if (close == std::string_view::npos || close == open + 1) {
    return key;
  }
  return key.substr(open + 1, close - open - 1);
}

}  // namespace

SlotIndex key_slot(std::string_view key) {
  return static_cast<SlotIndex>(crc16(hash_tag(key)) % kSlotCount);
}

}  // namespace kindred
