#include "protocol/scripts/catalog_bytes.h"

#include <utility>

#include "protocol/record/hash.h"
#include "protocol/scripts/library.h"

namespace kindred::scripts {

namespace {

constexpr uint8_t kFormat = 1;
constexpr size_t kStampBytes = 2 * sizeof(uint64_t);
constexpr size_t kFunctionBytesMin = 3;

/// The content of an encoded entry: a timestamp only, a deletion, or the source code.
enum class EntryForm : uint8_t { kStampOnly = 0, kDeleted = 1, kSource = 2 };

constexpr bool catalog::ScriptFlags::*kFlagsByBit[] = {
    &catalog::ScriptFlags::no_writes, &catalog::ScriptFlags::allow_oom,
    &catalog::ScriptFlags::allow_stale, &catalog::ScriptFlags::no_cluster,
    &catalog::ScriptFlags::allow_cross_slot_keys};

void write_stamp(record::ByteWriter& writer, const catalog::CatalogStamp& stamp) {
  writer.u64(stamp.ms);
  writer.u64(stamp.node);
}

catalog::CatalogStamp read_stamp(record::ByteReader& reader) {
  const uint64_t ms = reader.u64();
  return {ms, reader.u64()};
}

void write_function(record::ByteWriter& writer, const catalog::LibraryFunction& function) {
  writer.sized(function.name);
  uint8_t bits = 0;
  for (size_t i = 0; i < std::size(kFlagsByBit); ++i) {
    bits |= static_cast<uint8_t>((function.flags.*kFlagsByBit[i] ? 1 : 0) << i);
  }
  writer.u8(bits);
  writer.boolean(function.description.has_value());
  if (function.description) {
    writer.sized(*function.description);
  }
}

catalog::LibraryFunction read_function(record::ByteReader& reader) {
  catalog::LibraryFunction function;
  function.name = reader.sized();
  const uint8_t bits = reader.u8();
  function.flags.are_given = true;
  for (size_t i = 0; i < std::size(kFlagsByBit); ++i) {
    function.flags.*kFlagsByBit[i] = (bits >> i & 1) != 0;
  }
  if (reader.boolean()) {
    function.description = reader.sized();
  }
  return function;
}

void write_source(record::ByteWriter& writer, catalog::CatalogKind kind,
                  const catalog::CatalogEntry& entry) {
  writer.sized(entry.source->body);
  if (kind == catalog::CatalogKind::kScripts) {
    return;
  }
  const std::shared_ptr<const catalog::Library> library = entry.library();
  writer.varint(library->functions.size());
  for (const catalog::LibraryFunction& function : library->functions) {
    write_function(writer, function);
  }
}

/// Returns null if the source code is malformed or does not belong to `name`.
std::shared_ptr<const catalog::Script> read_source(record::ByteReader& reader,
                                                   catalog::CatalogKind kind,
                                                   std::string_view name) {
  std::string error;
  if (kind == catalog::CatalogKind::kScripts) {
    const auto script = make_script(reader.sized(), &error);
    return script != nullptr && script->sha == name ? script : nullptr;
  }
  std::shared_ptr<catalog::Library> library = make_library(reader.sized(), &error);
  if (library == nullptr || library->name != name) {
    return nullptr;
  }
  for (size_t left = reader.count(kFunctionBytesMin); left > 0 && reader.ok(); --left) {
    library->functions.push_back(read_function(reader));
  }
  return library;
}

void write_entries(record::ByteWriter& writer, const catalog::CatalogUpdate& update) {
  write_stamp(writer, update.flushed);
  writer.varint(update.entries.size());
  for (const auto& [name, entry] : update.entries) {
    writer.sized(name);
    write_stamp(writer, entry.stamp);
    const EntryForm form = entry.is_deleted          ? EntryForm::kDeleted
                           : entry.source == nullptr ? EntryForm::kStampOnly
                                                     : EntryForm::kSource;
    writer.u8(static_cast<uint8_t>(form));
    if (form == EntryForm::kSource) {
      write_source(writer, update.kind, entry);
    }
  }
}

catalog::CatalogUpdate read_entries(record::ByteReader& reader, catalog::CatalogKind kind) {
  catalog::CatalogUpdate update{kind, read_stamp(reader)};
  for (size_t left = reader.count(kStampBytes); left > 0 && reader.ok(); --left) {
    const std::string name(reader.sized());
    const catalog::CatalogStamp stamp = read_stamp(reader);
    const auto form = static_cast<EntryForm>(reader.u8());
    const auto source = form == EntryForm::kSource ? read_source(reader, kind, name) : nullptr;
    if (form >= EntryForm::kSource && source == nullptr) {
      reader.fail();
    }
    update.entries[name] = {stamp, form == EntryForm::kDeleted, source};
  }
  return update;
}

enum CatalogMessageType : uint8_t { kDigestMessage, kInventoryMessage, kUpdateMessage };

}  // namespace

void write_catalog_message(record::ByteWriter& writer, const catalog::CatalogMessage& message) {
  const auto write_header = [&writer](catalog::CatalogKind kind, CatalogMessageType type) {
    writer.boolean(kind == catalog::CatalogKind::kLibraries);
    writer.u8(type);
  };
  if (const auto* digest = std::get_if<catalog::CatalogDigest>(&message)) {
    write_header(digest->kind, kDigestMessage);
    writer.u64(digest->digest);
  } else if (const auto* inventory = std::get_if<catalog::CatalogInventory>(&message)) {
    write_header(inventory->listed.kind, kInventoryMessage);
    writer.boolean(inventory->is_reply);
    writer.u64(inventory->free_bytes);
    write_entries(writer, inventory->listed);
  } else {
    const auto& update = std::get<catalog::CatalogUpdate>(message);
    write_header(update.kind, kUpdateMessage);
    write_entries(writer, update);
  }
}

catalog::CatalogMessage read_catalog_message(record::ByteReader& reader) {
  const catalog::CatalogKind kind =
      reader.boolean() ? catalog::CatalogKind::kLibraries : catalog::CatalogKind::kScripts;
  switch (reader.u8()) {
    case kDigestMessage:
      return catalog::CatalogDigest{kind, reader.u64()};
    case kInventoryMessage:
      return catalog::CatalogInventory{reader.boolean(), reader.u64(), read_entries(reader, kind)};
    case kUpdateMessage:
      return read_entries(reader, kind);
    default:
      reader.fail();
      return {};
  }
}

std::string encode_catalog_file(const catalog::CatalogUpdate& contents) {
  std::string file;
  record::ByteWriter writer(&file);
  writer.u8(kFormat);
  write_entries(writer, contents);
  writer.u64(record::hash64(file));
  return file;
}

bool decode_catalog_file(std::string_view file, catalog::CatalogUpdate* contents) {
  if (!record::strip_checksum(&file) || !file.starts_with(char{kFormat})) {
    return false;
  }
  record::ByteReader reader(file.substr(1));
  catalog::CatalogUpdate decoded = read_entries(reader, contents->kind);
  if (reader.complete()) {
    *contents = std::move(decoded);
  }
  return reader.complete();
}

}  // namespace kindred::scripts
