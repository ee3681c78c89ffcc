#include "server/lua/library_bytes.h"

#include <utility>

#include "protocol/record/bytes.h"
#include "protocol/record/hash.h"
#include "server/lua/script_bugs.h"

namespace kindred {

namespace {

constexpr uint8_t kFormat = 1;
constexpr size_t kStampBytes = 2 * sizeof(uint64_t);
constexpr size_t kFunctionBytesMin = 3;

/// The kind of an encoded entry: a timestamp only, a deletion, or a full library.
enum class LibraryEntryKind : uint8_t { kNothing = 0, kDeleted = 1, kLibrary = 2 };

constexpr bool ScriptFlags::*kFlagsByBit[] = {&ScriptFlags::no_writes, &ScriptFlags::allow_oom,
                                              &ScriptFlags::allow_stale, &ScriptFlags::no_cluster,
                                              &ScriptFlags::allow_cross_slot_keys};

void write_stamp(ByteWriter& writer, const LibraryStamp& stamp) {
  writer.u64(stamp.ms);
  writer.u64(stamp.node);
}

LibraryStamp read_stamp(ByteReader& reader) {
  const uint64_t ms = reader.u64();
  return {ms, reader.u64()};
}

void encode_function(ByteWriter& writer, const LibraryFunction& function) {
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

LibraryFunction read_function(ByteReader& reader) {
  LibraryFunction function;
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

void encode_library(ByteWriter& writer, const Library& library) {
  writer.sized(library.body);
  if (KINDRED_SCRIPT_BUG(functions_not_told)) {
    return writer.varint(0);
  }
  writer.varint(library.functions.size());
  for (const LibraryFunction& function : library.functions) {
    encode_function(writer, function);
  }
}

/// Returns null if the library is malformed.
std::shared_ptr<const Library> decode_library(ByteReader& reader, std::string_view name) {
  std::string defect;
  std::shared_ptr<Library> library = make_library(reader.sized(), &defect);
  if (library == nullptr || library->name != name) {
    return nullptr;
  }
  const size_t count = reader.count(kFunctionBytesMin);
  library->functions.reserve(count);
  for (size_t i = 0; i < count && reader.ok(); ++i) {
    library->functions.push_back(read_function(reader));
  }
  return library;
}

}  // namespace

std::string encode_libraries(const LibraryUpdate& update) {
  std::string bytes;
  ByteWriter writer(&bytes);
  writer.u8(kFormat);
  write_stamp(writer, update.flushed);
  writer.varint(update.entries.size());
  for (const auto& [name, entry] : update.entries) {
    writer.sized(name);
    write_stamp(writer, entry.stamp);
    const LibraryEntryKind told = entry.is_deleted           ? LibraryEntryKind::kDeleted
                                  : entry.library == nullptr ? LibraryEntryKind::kNothing
                                                             : LibraryEntryKind::kLibrary;
    writer.u8(static_cast<uint8_t>(told));
    if (told == LibraryEntryKind::kLibrary) {
      encode_library(writer, *entry.library);
    }
  }
  return bytes;
}

bool decode_libraries(std::string_view bytes, LibraryUpdate* update) {
  ByteReader reader(bytes);
  if (reader.u8() != kFormat) {
    return false;
  }
  update->flushed = read_stamp(reader);
  const size_t count = reader.count(kStampBytes);
  for (size_t i = 0; i < count && reader.ok(); ++i) {
    std::string name(reader.sized());
    LibraryEntry entry;
    entry.stamp = read_stamp(reader);
    const uint8_t told = reader.u8();
    entry.is_deleted = told == static_cast<uint8_t>(LibraryEntryKind::kDeleted);
    if (told == static_cast<uint8_t>(LibraryEntryKind::kLibrary)) {
      entry.library = decode_library(reader, name);
    }
    if (told > static_cast<uint8_t>(LibraryEntryKind::kLibrary) ||
        (told == static_cast<uint8_t>(LibraryEntryKind::kLibrary) && entry.library == nullptr)) {
      return false;
    }
    update->entries.insert_or_assign(std::move(name), std::move(entry));
  }
  return reader.complete();
}

std::string encode_libraries_file(const LibraryUpdate& update) {
  std::string file = encode_libraries(update);
  const uint64_t checksum = hash64(file);
  ByteWriter(&file).u64(checksum);
  return file;
}

bool decode_libraries_file(std::string_view file, LibraryUpdate* update) {
  if (file.size() < sizeof(uint64_t)) {
    return false;
  }
  const std::string_view bytes = file.substr(0, file.size() - sizeof(uint64_t));
  return load_le<uint64_t>(bytes.data() + bytes.size()) == hash64(bytes) &&
         decode_libraries(bytes, update);
}

}  // namespace kindred
