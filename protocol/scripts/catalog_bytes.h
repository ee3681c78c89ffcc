#pragma once

#include <string>
#include <string_view>

#include "protocol/scripts/script.h"
#include "replication/base/fields.h"
#include "replication/catalog/messages.h"

namespace kindred::codec {

void fields(auto& io, Of<catalog::CatalogStamp> auto& stamp) {
  io(stamp.ms, stamp.node);
}

void fields(auto& io, Of<catalog::LibraryFunction> auto& function) {
  auto& flags = function.flags;
  io(function.name);
  io.flags(flags.no_writes, flags.allow_oom, flags.allow_stale, flags.no_cluster,
           flags.allow_cross_slot_keys);
  io(function.description);
  if constexpr (kIsReader<decltype(io)>) {
    flags.are_given = true;
  }
}

/// Visits the code of the script or library `name`, from which the Reader derives its metadata.
void source_field(auto& io, catalog::CatalogKind kind, std::string_view name,
                  Of<catalog::CatalogEntry> auto& entry) {
  const bool is_library = kind == catalog::CatalogKind::kLibraries;
  if constexpr (!kIsReader<decltype(io)>) {
    io(entry.source->body);
    if (is_library) {
      io(entry.library()->functions);
    }
  } else if (!is_library) {
    entry.source = scripts::make_script(io.stream.sized()).value_or(nullptr);
    io.check(entry.source != nullptr && entry.source->sha == name);
  } else {
    const std::shared_ptr<catalog::Library> library =
        scripts::make_library(io.stream.sized()).value_or(nullptr);
    io.check(library != nullptr && library->name == name);
    if (library != nullptr) {
      io(library->functions);
    }
    entry.source = library;
  }
}

/// Visits all fields but the kind, which a file does not store.
void section_fields(auto& io, Of<catalog::CatalogUpdate> auto& update) {
  io(update.flushed);
  io.list(update.entries, kNoLimit, [&](auto& item) {
    auto& entry = item.second;
    bool has_source = !entry.is_deleted && entry.source != nullptr;
    io(item.first, entry.stamp);
    io.flags(entry.is_deleted, has_source);
    io.check(!(entry.is_deleted && has_source));
    if (has_source) {
      source_field(io, update.kind, item.first, entry);
    }
  });
}

void fields(auto& io, Of<catalog::CatalogUpdate> auto& update) {
  io.choice(update.kind, catalog::CatalogKind::kLibraries);
  section_fields(io, update);
}

void fields(auto& io, Of<catalog::CatalogDigest> auto& digest) {
  io.choice(digest.kind, catalog::CatalogKind::kLibraries);
  io(digest.digest);
}

void fields(auto& io, Of<catalog::CatalogInventory> auto& inventory) {
  io(inventory.is_reply, inventory.free_bytes, inventory.listed);
}

}  // namespace kindred::codec

namespace kindred::scripts {

/// Encodes the file that stores one section of the catalog: its entries, then a checksum.
[[nodiscard]] std::string encode_catalog_file(const catalog::CatalogUpdate& contents);
/// Decodes the file of the section `contents->kind`. Returns false, and leaves `contents`
/// unchanged, if the file is damaged.
[[nodiscard]] bool decode_catalog_file(std::string_view file, catalog::CatalogUpdate* contents);

}  // namespace kindred::scripts
