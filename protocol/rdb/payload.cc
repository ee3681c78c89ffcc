#include "protocol/rdb/payload.h"

#include "protocol/rdb/crc64.h"
#include "protocol/rdb/module_data.h"
#include "protocol/rdb/value_reader.h"
#include "protocol/rdb/value_type.h"
#include "protocol/rdb/value_writer.h"
#include "protocol/record/dump.h"
#include "replication/base/bytes.h"

namespace kindred::rdb {

namespace {

/// Skips the metadata that modules allow to be discarded, and rejects any other, as Redis does.
void discard_key_metadata(FieldReader& fields) {
  for (uint64_t left = fields.count(); left > 0 && fields.ok(); --left) {
    if ((fields.bytes().u32() & kMetadataIsOptional) == 0) {
      fields.fail(DecodeError::kUnknownType);
    } else if (!skip_module_fields(fields)) {
      fields.fail(DecodeError::kMalformed);
    }
  }
}

}  // namespace

std::string encode_payload(uint8_t type, std::string_view contents) {
  std::string payload;
  payload.reserve(contents.size() + 32);
  const std::optional<uint16_t> version = write_value(type, contents, &payload);
  if (!version) {
    return record::encode_native_dump(type, contents);
  }
  end_payload(*version, &payload);
  return payload;
}

void end_payload(uint16_t version, std::string* payload) {
  ByteWriter writer(payload);
  writer.u16(version);
  writer.u64(crc64(0, *payload));
}

bool has_valid_footer(std::string_view payload) {
  if (payload.size() < kFooterBytes) {
    return false;
  }
  const std::string_view summed = payload.substr(0, payload.size() - sizeof(uint64_t));
  return load_le<uint64_t>(summed.data() + summed.size()) == crc64(0, summed);
}

uint16_t version_of(std::string_view payload) {
  return load_le<uint16_t>(payload.data() + payload.size() - kFooterBytes);
}

bool is_payload(std::string_view bytes) {
  return bytes.size() > kFooterBytes && has_valid_footer(bytes);
}

DecodeError decode_payload(std::string_view payload, const ContentLimits& limits,
                           Contents* contents) {
  const uint16_t version = version_of(payload);
  FieldReader fields(payload.substr(0, payload.size() - kFooterBytes), limits.bytes_max);
  uint8_t type = fields.bytes().u8();
  if (is_key_metadata(type, version)) {
    discard_key_metadata(fields);
    type = fields.bytes().u8();
  }
  read_value(value_type_of(type, version), fields, Budget(limits.bytes_max, limits.elements_max),
             contents);
  return fields.defect() == DecodeError::kNone && !fields.complete() ? DecodeError::kMalformed
                                                                     : fields.defect();
}

std::string describe_unsupported_value(std::string_view payload) {
  return describe_unsupported_type(static_cast<uint8_t>(payload.front()), version_of(payload));
}

}  // namespace kindred::rdb
