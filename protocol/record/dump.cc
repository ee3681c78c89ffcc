#include "protocol/record/dump.h"

#include "protocol/record/hash.h"
#include "replication/base/bytes.h"

namespace kindred::record {

namespace {

constexpr std::string_view kDumpMagic = "KDmp";
constexpr uint8_t kDumpVersion = 1;

}  // namespace

std::string encode_native_dump(uint8_t type, std::string_view value) {
  std::string dump(kDumpMagic);
  ByteWriter writer(&dump);
  writer.u8(kDumpVersion);
  writer.u8(type);
  writer.raw(value);
  writer.u64(hash64(dump));
  return dump;
}

bool decode_native_dump(std::string_view dump, uint8_t* type, std::string_view* value) {
  if (!dump.starts_with(kDumpMagic) || !strip_checksum(&dump)) {
    return false;
  }
  ByteReader reader(dump);
  const bool is_known = reader.raw(kDumpMagic.size()) == kDumpMagic && reader.u8() == kDumpVersion;
  *type = reader.u8();
  *value = reader.rest();
  return is_known && reader.complete();
}

}  // namespace kindred::record
