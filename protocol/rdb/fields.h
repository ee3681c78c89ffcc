#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "replication/base/bytes.h"

namespace kindred::rdb {

// The length and string encodings of DUMP payloads and RDB files. Source: rdb.c of Redis 7.0.15.

/// The first bytes of the lengths that do not fit into 14 bits.
inline constexpr uint8_t kFourBytesMark = 0x80;
inline constexpr uint8_t kEightBytesMark = 0x81;

/// Decodes a length from the bytes that `next_byte()` returns, or returns nullopt if it is invalid.
std::optional<uint64_t> read_length(const auto& next_byte) {
  const uint8_t head = next_byte();
  if (head > kEightBytesMark) {
    return std::nullopt;
  }
  uint64_t length = head < kFourBytesMark ? head & 0x3fU : 0;
  for (int left = head == kEightBytesMark  ? 8
                  : head == kFourBytesMark ? 4
                                           : head >> 6;
       left > 0; --left) {
    length = length << 8 | next_byte();
  }
  return length;
}

enum class StringEncoding : uint8_t { kInteger8 = 0, kInteger16 = 1, kInteger32 = 2, kLzf = 3 };

/// Returns the special encoding that the first byte of a string selects, or nullopt if that byte
/// begins a length. The result need not be a named enumerator.
constexpr std::optional<StringEncoding> string_encoding_of(uint8_t head) {
  return head >= 0xc0 ? std::optional(static_cast<StringEncoding>(head & 0x3fU)) : std::nullopt;
}

/// The reason why a payload was rejected.
enum class DecodeError : uint8_t { kNone, kMalformed, kTooLong, kTooManyElements, kUnknownType };

/// Reads RDB fields from untrusted input. After the first error, every read returns zero or an
/// empty value.
class FieldReader {
 public:
  /// `unpacked_max` limits the total decompressed size of all strings.
  FieldReader(std::string_view bytes, uint64_t unpacked_max)
      : reader_(bytes), unpacked_left_(unpacked_max) {}

  DecodeError defect() const {
    return defect_ != DecodeError::kNone || reader_.ok() ? defect_ : DecodeError::kMalformed;
  }
  bool ok() const { return defect() == DecodeError::kNone; }
  /// Returns true if all input was consumed without error.
  bool complete() const { return ok() && reader_.complete(); }
  void fail(DecodeError defect);

  uint64_t length();
  /// Reads an element count, and fails if it exceeds the number of remaining bytes.
  uint64_t count();
  /// Reads a string, converting encoded integers to text. The view may be invalidated by the next
  /// string().
  std::string_view string();
  /// Moves out the last string, if it was decompressed or converted from an integer. Invalidates
  /// its view.
  std::string take_string() { return std::move(buffer_); }
  void skip(size_t size) { reader_.raw(size); }
  void skip_string() { string(); }
  ByteReader& bytes() { return reader_; }

 private:
  std::string_view encoded_string(StringEncoding encoding);
  std::string_view unpack();

  ByteReader reader_;
  uint64_t unpacked_left_;
  std::string buffer_;  // The buffer for decompressed strings and formatted integers.
  DecodeError defect_ = DecodeError::kNone;
};

class FieldWriter {
 public:
  /// `out` must outlive the writer.
  explicit FieldWriter(std::string* out) : bytes_(out) {}

  void length(uint64_t length);
  void string(std::string_view bytes) {
    length(bytes.size());
    bytes_.raw(bytes);
  }
  ByteWriter& bytes() { return bytes_; }

 private:
  ByteWriter bytes_;
};

/// Computes the checksum of DUMP payloads and RDB files: reflected CRC-64 with the Jones
/// polynomial. `crc` is the checksum of the preceding bytes, or 0 at the start. Thread-safe.
[[nodiscard]] uint64_t crc64(uint64_t crc, std::string_view bytes);

}  // namespace kindred::rdb
