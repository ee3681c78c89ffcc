// Fuzzes RESTORE payloads and RDB files. A decoded value must survive a round trip and stay within
// the size limits.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>

#include "protocol/rdb/file_reader.h"
#include "protocol/rdb/payload.h"

namespace kindred::rdb {
namespace {

constexpr ContentLimits kLimits{.bytes_max = 1 << 20, .elements_max = 1000};
constexpr uint64_t kItemHeadBytes = 4;

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

std::string_view contents_of(const Contents& read) {
  if (read.type != kTypeString) {
    return read.items.bytes();
  }
  return read.unpacked.empty() ? read.string : read.unpacked;
}

void check_payload(std::string_view value, uint16_t version) {
  std::string payload(value);
  end_payload(version, &payload);
  require(is_payload(payload));
  Contents read;
  if (decode_payload(payload, kLimits, &read) != DecodeError::kNone) {
    return;
  }
  const std::string_view contents = contents_of(read);
  require(contents.size() <= 2 * (kLimits.bytes_max + 2 * kItemHeadBytes * kLimits.elements_max));
  if (read.type == kTypeStream) {
    return;  // Encoding may reorder a stream's parts and drop superseded ones.
  }
  const std::string written = encode_payload(read.type, contents);
  Contents again;
  require(decode_payload(written, kLimits, &again) == DecodeError::kNone);
  require(again.type == read.type && contents_of(again) == contents);
}

void check_file(std::string_view bytes) {
  FileReader reader(
      [bytes](char* to, size_t size) mutable {
        const std::string_view piece = bytes.substr(0, size);
        std::memcpy(to, piece.data(), piece.size());
        bytes.remove_prefix(piece.size());
        return piece.size();
      },
      kLimits.bytes_max);
  FileKey key;
  while (reader.next(&key) == FileReader::Next::kKey) {
    require(is_payload(key.payload));
  }
}

}  // namespace
}  // namespace kindred::rdb

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (!bytes.empty()) {
    kindred::rdb::check_payload(bytes, kindred::rdb::kVersionOfFieldTtls);
    kindred::rdb::check_payload(bytes, kindred::rdb::kValkeyVersionMin);
  }
  kindred::rdb::check_file(bytes);
  return 0;
}
