#pragma once

#include <string>
#include <string_view>

#include "protocol/record/bytes.h"
#include "replication/catalog/messages.h"

namespace kindred::scripts {

/// These encode and decode a message between nodes. Malformed input marks the reader as failed.
void write_catalog_message(record::ByteWriter& writer, const catalog::CatalogMessage& message);
[[nodiscard]] catalog::CatalogMessage read_catalog_message(record::ByteReader& reader);

/// Encodes the file that stores one section of the catalog: its entries, then a checksum.
[[nodiscard]] std::string encode_catalog_file(const catalog::CatalogUpdate& contents);
/// Decodes the file of the section `contents->kind`. Returns false, and leaves `contents`
/// unchanged, if the file is damaged.
[[nodiscard]] bool decode_catalog_file(std::string_view file, catalog::CatalogUpdate* contents);

}  // namespace kindred::scripts
