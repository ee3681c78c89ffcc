#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace kindred::pages {

/// Appends a number with seven bits per byte, lowest first.
inline void put_varint(std::string* out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) {
    out->push_back(static_cast<char>(number | 0x80));
  }
  out->push_back(static_cast<char>(number));
}

/// Appends a number in eight little-endian bytes.
inline void put_fixed(std::string* out, uint64_t number) {
  out->append(reinterpret_cast<const char*>(&number), sizeof number);
}

/// Appends a varint length and the bytes.
inline void put_sized(std::string* out, std::string_view bytes) {
  put_varint(out, bytes.size());
  out->append(bytes);
}

/// Appends a number in eight big-endian bytes, so that byte order equals numeric order.
inline void put_sortable(std::string* out, uint64_t number) {
  put_fixed(out, __builtin_bswap64(number));
}

/// Reads what the functions above wrote. After malformed input, ok() stays false and at_end() true.
class VarintReader {
 public:
  explicit VarintReader(std::string_view bytes) : rest_(bytes) {}

  uint64_t varint() {
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      number |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) {
        return number;
      }
    }
    fail();
    return 0;
  }
  uint64_t fixed() {
    uint64_t number = 0;
    if (const std::string_view bytes = take(sizeof number); !bytes.empty()) {
      std::memcpy(&number, bytes.data(), sizeof number);
    }
    return number;
  }
  std::string_view sized() { return take(varint()); }

  std::string_view rest() const { return rest_; }
  bool at_end() const { return rest_.empty(); }
  bool ok() const { return ok_; }

 private:
  std::string_view take(uint64_t size) {
    if (size > rest_.size()) {
      fail();
      return {};
    }
    const std::string_view bytes(rest_.data(), size);
    rest_.remove_prefix(size);
    return bytes;
  }
  void fail() {
    ok_ = false;
    rest_ = {};
  }

  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace kindred::pages
