#include "protocol/record/collection_record.h"

#include "protocol/record/bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"

namespace kindred::record {

namespace {

constexpr uint8_t kCollectionFormat = 3;  // Must differ from the format bytes in state_bytes.cc.
constexpr size_t kElementTailBytes = sizeof(uint32_t) + 2 * sizeof(uint64_t);

constexpr unsigned kElementIsRegister = 1;
constexpr unsigned kElementHasExpiry = 2;

bool has_seeded_checksum(uint64_t seed, std::string_view bytes) {
  KeyRef key;
  key.hash = seed;
  return has_valid_checksum(key, bytes);
}

std::string with_kind(std::string_view stored_key, StoredKind kind) {
  std::string key(stored_key);
  key.front() = static_cast<char>(kind);
  return key;
}

template <typename Number>
void append_be(std::string* to, Number number) {
  for (int shift = 8 * (static_cast<int>(sizeof number) - 1); shift >= 0; shift -= 8) {
    to->push_back(static_cast<char>(number >> shift));
  }
}

}  // namespace

bool decode_collection_head(uint64_t key_hash, std::string_view record, CollectionHead* head) {
  if (!has_seeded_checksum(key_hash, record)) {
    return false;
  }
  ByteReader reader(record.substr(kRecordChecksumBytes));
  const uint8_t format = reader.u8();
  head->generation = reader.u32();
  static_cast<void>(reader.u64());  // The number of updates is no longer used.
  head->count = reader.u64();
  head->sum = reader.u64();
  return format == kCollectionFormat && load_state(reader.rest(), &head->state) &&
         head->state.siblings.empty();
}

bool decode_element_key(std::string_view stored, std::string* record_key, uint32_t* generation,
                        Dot* dot) {
  if (stored.size() <= kElementTailBytes ||
      stored.front() != static_cast<char>(StoredKind::kElement)) {
    return false;
  }
  const size_t tail_at = stored.size() - kElementTailBytes;
  *record_key = with_kind(stored.substr(0, tail_at), StoredKind::kRecord);
  ByteReader reader(stored.substr(tail_at));
  *generation = __builtin_bswap32(reader.u32());
  dot->stamp = __builtin_bswap64(reader.u64());
  dot->actor = __builtin_bswap64(reader.u64());
  return reader.complete() && dot->stamp != 0 && dot->actor != 0;
}

StoredKeyRange elements_range(std::string_view record_key, uint32_t generation) {
  StoredKeyRange range;
  range.begin = with_kind(record_key, StoredKind::kElement);
  append_be(&range.begin, generation);
  range.end = range.begin;
  // This suffix sorts after every 16-byte dot (write id), so the range includes all elements.
  range.end.append(2 * sizeof(uint64_t) + 1, '\xff');
  return range;
}

bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling) {
  if (!has_seeded_checksum(dot.stamp ^ dot.actor, bytes)) {
    return false;
  }
  ByteReader reader(bytes.substr(kRecordChecksumBytes));
  const unsigned flags = reader.u8();
  sibling->dot = dot;
  sibling->type = reader.u8();
  sibling->is_register = (flags & kElementIsRegister) != 0;
  sibling->expire_at_ms = (flags & kElementHasExpiry) != 0 ? __builtin_bswap64(reader.u64()) : 0;
  if (!reader.ok()) {
    return false;
  }
  sibling->value = Value::borrowed(reader.rest());
  return (flags & ~(kElementIsRegister | kElementHasExpiry)) == 0;
}

}  // namespace kindred::record
