#include "protocol/rdb/fields.h"

#include <liblzf/lzf.h>
#include <algorithm>
#include <array>
#include <boost/endian/conversion.hpp>
#include <cstddef>
#include <limits>

#include "replication/base/bytes.h"

namespace kindred::rdb {

namespace {

/// The maximum LZF expansion ratio: three input bytes produce at most 264 output bytes.
constexpr uint64_t kUnpackedOfPackedMax = 88;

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

void FieldReader::fail(DecodeError defect) {
  defect_ = ok() ? defect : defect_;
  reader_.fail();
}

uint64_t FieldReader::length() {
  const std::optional<uint64_t> found = read_length([this] { return reader_.u8(); });
  reader_.expect(found.has_value());
  return reader_.ok() ? *found : 0;
}

uint64_t FieldReader::count() {
  const uint64_t parts = length();
  if (parts > reader_.remaining()) {
    reader_.fail();
    return 0;
  }
  return parts;
}

std::string_view FieldReader::string() {
  const std::optional<StringEncoding> encoding = string_encoding_of(ByteReader(reader_).u8());
  if (!encoding) {
    return reader_.raw(length());
  }
  skip(1);
  return encoded_string(*encoding);
}

std::string_view FieldReader::encoded_string(StringEncoding encoding) {
  switch (encoding) {
    case StringEncoding::kInteger8:
      buffer_ = std::to_string(static_cast<int8_t>(reader_.u8()));
      return buffer_;
    case StringEncoding::kInteger16:
      buffer_ = std::to_string(static_cast<int16_t>(reader_.u16()));
      return buffer_;
    case StringEncoding::kInteger32:
      buffer_ = std::to_string(static_cast<int32_t>(reader_.u32()));
      return buffer_;
    case StringEncoding::kLzf:
      return unpack();
  }
  reader_.fail();
  return {};
}

std::string_view FieldReader::unpack() {
  const uint64_t packed_size = length();
  const uint64_t size = length();
  const std::string_view packed = reader_.raw(packed_size);
  if (packed.empty() || size == 0 || size / kUnpackedOfPackedMax > packed.size()) {
    reader_.fail();
    return {};
  }
  constexpr uint64_t kLzfMax = std::numeric_limits<uint32_t>::max();
  if (packed.size() > kLzfMax || size > std::min(unpacked_left_, kLzfMax)) {
    fail(DecodeError::kTooLong);
    return {};
  }
  unpacked_left_ -= size;
  buffer_.resize(size);
  if (lzf_decompress(packed.data(), static_cast<unsigned>(packed.size()), buffer_.data(),
                     static_cast<unsigned>(size)) != size) {
    reader_.fail();
    return {};
  }
  return buffer_;
}

void FieldWriter::length(uint64_t length) {
  if (length < 1 << 6) {
    bytes_.u8(static_cast<uint8_t>(length));
  } else if (length < 1 << 14) {
    bytes_.u8(static_cast<uint8_t>(1 << 6 | length >> 8));
    bytes_.u8(static_cast<uint8_t>(length));
  } else if (length <= std::numeric_limits<uint32_t>::max()) {
    bytes_.u8(kFourBytesMark);
    bytes_.u32(boost::endian::endian_reverse(static_cast<uint32_t>(length)));
  } else {
    bytes_.u8(kEightBytesMark);
    bytes_.u64(boost::endian::endian_reverse(length));
  }
}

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
