#include "server/restore/engine_files.h"

#include <algorithm>
#include <cstdint>
#include <fstream>

namespace kindred::restore {
namespace {

template <typename Number>
Number number_at(std::ifstream& file, uint64_t offset) {
  Number number = 0;
  file.seekg(static_cast<std::streamoff>(offset))
      .read(reinterpret_cast<char*>(&number), sizeof number);
  return number;
}

/// RocksDB's manifest must end with a whole record. See "Write Ahead Log File Format" in its wiki.
bool is_complete_rocksdb(const std::string& directory) {
  constexpr uint64_t kBlockBytes = 32768;
  constexpr uint64_t kHeaderBytes = 7;  // A checksum (4), a length (2) and a type (1).
  constexpr uint8_t kWholeRecord = 1;
  constexpr uint8_t kLastFragment = 4;
  std::string name;
  if (!(std::ifstream(directory + "/CURRENT") >> name)) {
    return false;
  }
  std::ifstream manifest(directory + "/" + name, std::ios::binary | std::ios::ate);
  const auto size = static_cast<uint64_t>(manifest.tellg());
  uint64_t offset = 0;
  uint8_t type = 0;
  while (manifest && offset < size) {
    const uint64_t left_in_block = kBlockBytes - offset % kBlockBytes;
    offset += left_in_block < kHeaderBytes ? left_in_block : 0;
    type = number_at<uint8_t>(manifest, offset + 6);
    offset += kHeaderBytes + number_at<uint16_t>(manifest, offset + 4);
  }
  return manifest && offset == size && (type == kWholeRecord || type == kLastFragment);
}

/// LMDB maps its file into memory, and crashes on a page beyond the end. The first two pages hold
/// an MDB_meta structure with the number of the last page.
bool is_complete_lmdb(const std::string& directory) {
  constexpr uint64_t kPageSizeAt = 40;
  constexpr uint64_t kLastPageAt = 136;
  std::ifstream data(directory + "/data.mdb", std::ios::binary | std::ios::ate);
  const auto size = static_cast<uint64_t>(data.tellg());
  const auto page_size = number_at<uint32_t>(data, kPageSizeAt);
  const uint64_t last_page = std::max(number_at<uint64_t>(data, kLastPageAt),
                                      number_at<uint64_t>(data, page_size + kLastPageAt));
  return data && page_size != 0 && last_page < size / page_size;
}

}  // namespace

bool has_complete_engine_files(const std::string& engine, const std::string& directory) {
  return engine == "rocksdb" ? is_complete_rocksdb(directory)
                             : engine != "lmdb" || is_complete_lmdb(directory);
}

}  // namespace kindred::restore
