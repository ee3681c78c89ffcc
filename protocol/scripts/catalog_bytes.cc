#include "protocol/scripts/catalog_bytes.h"

#include <utility>

#include "protocol/record/hash.h"

namespace kindred::scripts {

namespace {

constexpr uint8_t kCatalogFormat = 1;

}  // namespace

std::string encode_catalog_file(const catalog::CatalogUpdate& contents) {
  std::string file;
  codec::Writer io{ByteWriter(&file)};
  io(kCatalogFormat);
  codec::section_fields(io, contents);
  io(record::hash64(file));
  return file;
}

bool decode_catalog_file(std::string_view file, catalog::CatalogUpdate* contents) {
  if (!record::strip_checksum(&file)) {
    return false;
  }
  codec::Reader io{ByteReader(file)};
  catalog::CatalogUpdate decoded{.kind = contents->kind};
  io.check(io.stream.u8() == kCatalogFormat);
  codec::section_fields(io, decoded);
  if (io.stream.complete()) {
    *contents = std::move(decoded);
  }
  return io.stream.complete();
}

}  // namespace kindred::scripts
