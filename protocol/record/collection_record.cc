#include "protocol/record/collection_record.h"

#include <algorithm>

#include "protocol/record/bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/hash.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"

namespace kindred::record {

namespace {

constexpr size_t kChecksumBytes = sizeof(uint32_t);
constexpr uint8_t kCollectionFormat = 3;  // Must differ from the format bytes in state_bytes.cc.
constexpr size_t kNumbersBytes = sizeof(uint32_t) + 3 * sizeof(uint64_t);
constexpr size_t kHeadBytesMin = kChecksumBytes + 1 + kNumbersBytes;
constexpr size_t kElementTailBytes = sizeof(uint32_t) + 2 * sizeof(uint64_t);
constexpr size_t kHashAt = 1 + sizeof(uint16_t);

constexpr unsigned kElementIsRegister = 1;
constexpr unsigned kElementHasExpiry = 2;

uint32_t row_checksum(uint64_t seed, std::string_view bytes) {
  const uint64_t sum = hash64(bytes) ^ seed;
  return static_cast<uint32_t>(sum ^ (sum >> 32));
}

/// Writes the checksum into the space reserved at the start of `bytes`.
void seal(uint64_t seed, std::string* bytes) {
  store_le(bytes->data(), row_checksum(seed, std::string_view(*bytes).substr(kChecksumBytes)));
}

bool has_seeded_checksum(uint64_t seed, std::string_view bytes) {
  return bytes.size() > kChecksumBytes &&
         load_le<uint32_t>(bytes.data()) == row_checksum(seed, bytes.substr(kChecksumBytes));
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

bool is_collection_head(std::string_view record) {
  return record.size() >= kHeadBytesMin &&
         static_cast<uint8_t>(record[kChecksumBytes]) == kCollectionFormat;
}

uint64_t sibling_count(std::string_view record) {
  return record.size() <= kRecordChecksumBytes
             ? 0
             : siblings_in_state(record.substr(kRecordChecksumBytes));
}

void encode_collection_head(uint64_t key_hash, const CollectionHead& head, std::string* out) {
  out->resize(kHeadBytesMin + state_bytes_max(head.state));
  char* to = out->data() + kChecksumBytes;
  *to++ = static_cast<char>(kCollectionFormat);
  to = store_le(to, head.generation);
  to = store_le(to, head.change);
  to = store_le(to, head.count);
  to = store_le(to, head.sum);
  to = store_state(to, head.state);
  out->resize(static_cast<size_t>(to - out->data()));
  seal(key_hash, out);
}

bool decode_collection_head(uint64_t key_hash, std::string_view record, CollectionHead* head) {
  if (!is_collection_head(record) || !has_seeded_checksum(key_hash, record)) {
    return false;
  }
  ByteReader reader(record.substr(kChecksumBytes + 1));
  head->generation = reader.u32();
  head->change = reader.u64();
  head->count = reader.u64();
  head->sum = reader.u64();
  return load_state(reader.rest(), &head->state) && head->state.siblings.empty();
}

void encode_element_key(std::string_view record_key, uint32_t generation, const Dot& dot,
                        std::string* out) {
  out->assign(record_key);
  out->front() = static_cast<char>(StoredKind::kElement);
  append_be(out, generation);
  append_be(out, dot.stamp);
  append_be(out, dot.actor);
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

StoredKeyRange all_elements_range() {
  constexpr auto kKind = static_cast<char>(StoredKind::kElement);
  return {std::string(1, kKind), std::string(1, kKind + 1)};
}

uint64_t hash_in(std::string_view stored_key) {
  return stored_key.size() < kHashAt + sizeof(uint64_t)
             ? 0
             : __builtin_bswap64(load_le<uint64_t>(stored_key.data() + kHashAt));
}

KeyRef key_with_hash(std::string_view stored_key) {
  KeyRef key;
  key.hash = hash_in(stored_key);
  return key;
}

void encode_element(const Sibling& sibling, std::string* out) {
  const bool has_expiry = sibling.expire_at_ms != 0;
  out->resize(kChecksumBytes);
  out->push_back(static_cast<char>((sibling.is_register ? kElementIsRegister : 0) |
                                   (has_expiry ? kElementHasExpiry : 0)));
  out->push_back(static_cast<char>(sibling.type));
  if (has_expiry) {
    append_be(out, sibling.expire_at_ms);
  }
  out->append(sibling.value.bytes());
  seal(sibling.dot.stamp ^ sibling.dot.actor, out);
}

bool decode_element(const Dot& dot, std::string_view bytes, Sibling* sibling) {
  if (!has_seeded_checksum(dot.stamp ^ dot.actor, bytes)) {
    return false;
  }
  ByteReader reader(bytes.substr(kChecksumBytes));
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

std::string change_key(std::string_view record_key) {
  return with_kind(record_key, StoredKind::kChange);
}

std::string record_key_of(std::string_view change_key) {
  return with_kind(change_key, StoredKind::kRecord);
}

void encode_collection_change(const KeyRef& key, const CollectionChange& change, std::string* out) {
  State state = change.head;
  for (const Sibling* sibling : change.added) {
    state.siblings.push_back(*sibling);
  }
  std::sort(state.siblings.begin(), state.siblings.end(),
            [](const Sibling& a, const Sibling& b) { return a.dot < b.dot; });
  std::string record;
  encode_record(key, state, &record);
  out->resize(kVarintBytesMax + change.removed.size() * kDotBytes);
  char* to = store_varint(out->data(), change.removed.size());
  for (const Dot& dot : change.removed) {
    to = store_dot(to, dot);
  }
  out->resize(static_cast<size_t>(to - out->data()));
  out->append(record);
}

bool decode_collection_change(uint64_t key_hash, std::string_view bytes, std::vector<Dot>* removed,
                              State* state) {
  ByteReader reader(bytes);
  removed->resize(reader.count(kDotBytes, UINT32_MAX));
  for (Dot& dot : *removed) {
    dot = load_dot(reader);
  }
  KeyRef key;
  key.hash = key_hash;
  return reader.ok() && decode_record(key, reader.rest(), state) && !state->context.empty();
}

}  // namespace kindred::record
