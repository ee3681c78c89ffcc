#include "protocol/rdb/fields.h"

#include <liblzf/lzf.h>

#include <algorithm>
#include <boost/endian/conversion.hpp>
#include <limits>

namespace kindred::rdb {

namespace {

constexpr uint8_t kFourBytesMark = 0x80;
constexpr uint8_t kEightBytesMark = 0x81;

/// The maximum LZF expansion ratio: three input bytes produce at most 264 output bytes.
constexpr uint64_t kUnpackedOfPackedMax = 88;

}  // namespace

LengthHead::LengthHead(uint8_t byte) : low_bits(byte & 0x3f) {
  constexpr Form kForms[] = {Form::kShort, Form::kTwoBytes, Form::kUnknown, Form::kEncoded};
  form = byte == kFourBytesMark    ? Form::kFourBytes
         : byte == kEightBytesMark ? Form::kEightBytes
                                   : kForms[byte >> 6];
}

void FieldReader::fail(DecodeError defect) {
  defect_ = ok() ? defect : defect_;
  reader_.fail();
}

uint64_t FieldReader::length() {
  const LengthHead head(reader_.u8());
  switch (head.form) {
    case LengthHead::Form::kShort:
      return head.low_bits;
    case LengthHead::Form::kTwoBytes:
      return uint64_t{head.low_bits} << 8 | reader_.u8();
    case LengthHead::Form::kFourBytes:
      return boost::endian::endian_reverse(reader_.u32());
    case LengthHead::Form::kEightBytes:
      return boost::endian::endian_reverse(reader_.u64());
    default:
      reader_.fail();
      return 0;
  }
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
  ByteReader ahead = reader_;
  const LengthHead head(ahead.u8());
  if (head.form != LengthHead::Form::kEncoded || !ahead.ok()) {
    return reader_.raw(length());
  }
  reader_ = ahead;
  return encoded_string(static_cast<StringEncoding>(head.low_bits));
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

}  // namespace kindred::rdb
