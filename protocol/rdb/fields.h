#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "replication/base/bytes.h"

// The length and string encodings of DUMP payloads and RDB files. Source: rdb.c of Redis 7.0.15.

namespace kindred::rdb {

/// The first byte of an RDB length. It selects the length's width or marks a specially encoded
/// string.
struct LengthHead {
  enum class Form : uint8_t { kShort, kTwoBytes, kFourBytes, kEightBytes, kEncoded, kUnknown };

  explicit LengthHead(uint8_t byte);

  Form form;
  uint8_t low_bits;  // Length bits for kShort and kTwoBytes, or a StringEncoding for kEncoded.
};
enum class StringEncoding : uint8_t { kInteger8 = 0, kInteger16 = 1, kInteger32 = 2, kLzf = 3 };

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

}  // namespace kindred::rdb
