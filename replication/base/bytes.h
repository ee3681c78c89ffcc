#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <limits>
#include <string>
#include <string_view>

namespace kindred {

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "Numbers are copied without conversion.");

/// Loads and stores unaligned little-endian integers.
template <typename T>
inline T load_le(const char* from) {
  T value;
  std::memcpy(&value, from, sizeof value);
  return value;
}
template <typename T>
inline char* store_le(char* to, T value) {
  std::memcpy(to, &value, sizeof value);
  return to + sizeof value;
}

/// Varints use LEB128: seven bits per byte, least significant first, with the top bit set on all
/// but the last byte. Only the shortest encoding is valid.
inline constexpr size_t kVarintBytesMax = 10;

/// Writes a varint and returns the end pointer. `to` must have space for kVarintBytesMax bytes.
inline char* store_varint(char* to, uint64_t value) {
  while (value >= 0x80) {
    *to++ = static_cast<char>(value | 0x80);
    value >>= 7;
  }
  *to++ = static_cast<char>(value);
  return to;
}

/// Copies `bytes` and returns the end pointer. Unlike memcpy, it accepts an empty view with a null
/// pointer.
inline char* store_bytes(char* to, std::string_view bytes) {
  if (!bytes.empty()) {
    std::memcpy(to, bytes.data(), bytes.size());
  }
  return to + bytes.size();
}

/// Appends encoded fields to a caller-owned string. Hot paths use the store_ functions instead.
class ByteWriter {
 public:
  /// `out` must outlive the writer.
  explicit ByteWriter(std::string* out) : out_(out) {}

  /// Writes the bytes of a number, or of another trivially copyable value.
  template <typename T>
  void fixed(T value) {
    out_->append(reinterpret_cast<const char*>(&value), sizeof value);
  }
  void u8(uint8_t value) { out_->push_back(static_cast<char>(value)); }
  void u16(uint16_t value) { fixed(value); }
  void u32(uint32_t value) { fixed(value); }
  void u64(uint64_t value) { fixed(value); }
  void boolean(bool value) { u8(value ? 1 : 0); }
  /// Writes eight big-endian bytes, so that byte order equals numeric order.
  void sortable(uint64_t value) { u64(__builtin_bswap64(value)); }
  void varint(uint64_t value) {
    char buffer[kVarintBytesMax];
    out_->append(buffer, static_cast<size_t>(store_varint(buffer, value) - buffer));
  }
  void raw(std::string_view bytes) { out_->append(bytes); }
  /// Writes the length of `bytes` as a varint, followed by the bytes.
  void sized(std::string_view bytes) {
    varint(bytes.size());
    raw(bytes);
  }

 private:
  std::string* out_;
};

/// Reads fields from untrusted input, returning views into it. After an overrun or a malformed
/// field, ok() stays false and all reads return zero or an empty view, so callers need to check
/// only once at the end.
class ByteReader {
 public:
  explicit ByteReader(std::string_view bytes)
      : at_(bytes.data()), end_(bytes.data() + bytes.size()) {}

  bool ok() const { return ok_; }
  /// Returns true if all input was consumed without error.
  bool complete() const { return ok_ && at_ == end_; }
  bool at_end() const { return at_ == end_; }
  /// Returns the remaining input without consuming it.
  std::string_view unread() const { return {at_, remaining()}; }
  size_t remaining() const { return static_cast<size_t>(end_ - at_); }

  template <typename T>
  T fixed() {
    if (remaining() < sizeof(T)) {
      fail();
      return T{};
    }
    const T value = load_le<T>(at_);
    at_ += sizeof(T);
    return value;
  }
  uint8_t u8() { return fixed<uint8_t>(); }
  uint16_t u16() { return fixed<uint16_t>(); }
  uint32_t u32() { return fixed<uint32_t>(); }
  uint64_t u64() { return fixed<uint64_t>(); }
  /// Reads a one-byte boolean. Any value other than 0 or 1 marks the reader as failed.
  bool boolean() {
    const uint8_t value = u8();
    expect(value <= 1);
    return value == 1;
  }
  uint64_t varint() {
    if (at_ != end_ && static_cast<uint8_t>(*at_) < 0x80) {
      return static_cast<uint8_t>(*at_++);
    }
    return long_varint();
  }
  /// Reads a varint that must fit into the unsigned type T.
  template <typename T>
  T number() {
    const uint64_t value = varint();
    expect(value <= std::numeric_limits<T>::max());
    return static_cast<T>(value);
  }
  /// Reads the length of a string or list. codec::Reader uses this method and number(), so that a
  /// derived class can read an older format.
  uint64_t length() { return varint(); }

  /// Reads an element count. Fails if it exceeds `count_max`, or if the remaining input cannot hold
  /// that many elements of `element_bytes_min` (non-zero) bytes. The result is therefore safe to
  /// pass to reserve().
  size_t count(size_t element_bytes_min, size_t count_max = SIZE_MAX) {
    const uint64_t value = varint();
    if (value > count_max || value > remaining() / element_bytes_min) {
      fail();
      return 0;
    }
    return static_cast<size_t>(value);
  }
  std::string_view raw(uint64_t size) {
    if (size > remaining()) {
      fail();
      return {};
    }
    const std::string_view bytes(at_, static_cast<size_t>(size));
    at_ += bytes.size();
    return bytes;
  }
  std::string_view sized() { return raw(varint()); }
  std::string_view rest() { return raw(remaining()); }

  /// Marks the input as malformed. Callers use this when their own validation fails.
  void fail() {
    ok_ = false;
    at_ = end_;
  }
  void expect(bool holds) {
    if (!holds) {
      fail();
    }
  }

 private:
  uint64_t long_varint() {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && at_ != end_; shift += 7) {
      const auto byte = static_cast<uint8_t>(*at_++);
      if (shift == 63 && byte > 1) {
        break;
      }
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) {
        if (byte == 0 && shift > 0) {
          break;
        }
        return value;
      }
    }
    fail();
    return 0;
  }

  const char* at_;
  const char* end_;
  bool ok_ = true;
};

}  // namespace kindred
