#include "protocol/rdb/functions.h"

#include <cstdint>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/payload.h"
#include "replication/base/bytes.h"

namespace kindred::rdb {

namespace {

/// The opcode that precedes a function library. Source: rdb.h of Redis 7.0.15.
constexpr uint8_t kFunction2 = 245;
/// The opcode used by Redis 7.0 release candidates, which stored the name and engine separately
/// from the code.
constexpr uint8_t kFunctionPreview = 246;

constexpr uint16_t kVersion = 10;  // The RDB version of Redis 7.0.
/// The minimum memory overhead of a library, in addition to its source.
constexpr size_t kLibraryBytes = 256;

std::string read_preview(FieldReader& fields) {
  const std::string name(fields.string());
  const std::string engine(fields.string());
  if (fields.length() != 0) {
    static_cast<void>(fields.string());  // Skip the description.
  }
  return "#!" + engine + " name=" + name + "\n" + std::string(fields.string());
}

}  // namespace

std::string encode_functions(std::span<const std::string_view> libraries) {
  std::string payload;
  FieldWriter writer(&payload);
  for (const std::string_view library : libraries) {
    writer.bytes().u8(kFunction2);
    writer.string(library);
  }
  end_payload(kVersion, &payload);
  return payload;
}

std::optional<std::vector<std::string>> decode_functions(std::string_view payload,
                                                         uint64_t bytes_max, std::string* error) {
  // Any RDB version is accepted, as for keys, because a new encoding would have a new opcode.
  if (!has_valid_footer(payload)) {
    *error = "DUMP payload version or checksum are wrong";
    return std::nullopt;
  }
  FieldReader fields(payload.substr(0, payload.size() - kFooterBytes), bytes_max);
  std::vector<std::string> libraries;
  size_t bytes = 0;
  while (!fields.complete()) {
    const uint8_t type = fields.bytes().u8();
    if (type != kFunction2 && type != kFunctionPreview) {
      *error = "given type is not a function";
      return std::nullopt;
    }
    libraries.push_back(type == kFunction2 ? std::string(fields.string()) : read_preview(fields));
    bytes += libraries.back().size() + kLibraryBytes;
    if (!fields.ok() || bytes > bytes_max) {
      *error = "Failed loading library payload";
      return std::nullopt;
    }
  }
  return libraries;
}

}  // namespace kindred::rdb
