#include "protocol/record/page_record.h"

#include "protocol/record/hash.h"
#include "protocol/record/record.h"
#include "replication/base/bytes.h"

namespace kindred::record {
namespace {

KeyRef row_checksum_key(std::string_view stored) {
  KeyRef key;
  key.hash = hash64(stored);
  return key;
}

std::string file_prefix(StoredKind kind, pages::FileId file) {
  std::string prefix(1, static_cast<char>(kind));
  ByteWriter(&prefix).sortable(file);
  return prefix;
}

}  // namespace

std::string page_key(pages::FileId file, pages::PageNumber number) {
  std::string key = file_prefix(StoredKind::kPage, file);
  ByteWriter(&key).sortable(number);
  return key;
}

pages::PageNumber number_in_page_key(std::string_view stored) {
  ByteReader reader(stored);
  const bool is_page = reader.u8() == static_cast<uint8_t>(StoredKind::kPage) && reader.u64() != 0;
  const pages::PageNumber number = __builtin_bswap64(reader.u64());
  return is_page && reader.complete() ? number : 0;
}

StoredKeyRange pages_range(pages::FileId file) {
  return {page_key(file, 0), page_key(file, UINT64_MAX) + '\0'};
}

std::string page_owner_key(pages::FileId file) {
  return file_prefix(StoredKind::kPageOwner, file);
}

pages::FileId file_in_owner_key(std::string_view stored) {
  ByteReader reader(stored);
  const bool is_owner = reader.u8() == static_cast<uint8_t>(StoredKind::kPageOwner);
  const pages::FileId file = __builtin_bswap64(reader.u64());
  return is_owner && reader.complete() ? file : 0;
}

void encode_page_row(std::string_view stored, std::string_view content, std::string* out) {
  encode_with_checksum(row_checksum_key(stored), content, out);
}

std::string_view decode_page_row(std::string_view stored, std::string_view value) {
  return has_valid_checksum(row_checksum_key(stored), value) ? value.substr(kRecordChecksumBytes)
                                                             : std::string_view();
}

}  // namespace kindred::record
