#include "protocol/record/record.h"

#include <thread>

#include "protocol/record/hash.h"
#include "protocol/record/state_bytes.h"
#include "replication/base/bytes.h"

namespace kindred::record {

namespace {

uint32_t checksum(uint64_t key_hash, uint64_t state_hash) {
  const uint64_t sum = state_hash ^ key_hash;
  return static_cast<uint32_t>(sum ^ (sum >> 32));
}

/// Writes the checksum of the record in [to, end), whose state has already been encoded.
std::string_view seal_record(const KeyRef& key, char* to, const char* end) {
  const std::string_view record(to, static_cast<size_t>(end - to));
  store_le(to, checksum(key.hash, hash64({to + kRecordChecksumBytes, end})));
  return record;
}

/// Copies in chunks and yields between them, so that a worker on the same core is not starved.
char* store_yielding(char* to, std::string_view bytes) {
  for (; bytes.size() > kLargeValueBytes; bytes.remove_prefix(kLargeValueBytes)) {
    to = store_bytes(to, bytes.substr(0, kLargeValueBytes));
    std::this_thread::yield();
  }
  return store_bytes(to, bytes);
}

/// Computes a record's checksum in chunks, yielding between them.
uint32_t checksum_yielding(const KeyRef& key, std::string_view record) {
  constexpr size_t kPieceBytes = size_t{1} << 20;
  HashStream hash;
  for (record.remove_prefix(kRecordChecksumBytes); record.size() > kPieceBytes;
       record.remove_prefix(kPieceBytes)) {
    hash.add(record.substr(0, kPieceBytes));
    std::this_thread::yield();
  }
  hash.add(record);
  return checksum(key.hash, hash.value());
}

std::string_view write_record(const KeyRef& key, const State& state, char* to) {
  return seal_record(key, to, store_state(to + kRecordChecksumBytes, state));
}

}  // namespace

void encode_record(const KeyRef& key, const State& state, std::string* out) {
  out->resize(encode_record_in(key, state, out).size());
}

std::string_view encode_record_in(const KeyRef& key, const State& state, std::string* buffer) {
  if (state.never_written()) {
    return {};
  }
  if (const size_t bytes = kRecordChecksumBytes + state_bytes_max(state); buffer->size() < bytes) {
    buffer->resize(bytes);
  }
  return write_record(key, state, buffer->data());
}

std::string record_head(const State& state) {
  if (state.siblings.empty() ||
      kRecordChecksumBytes + state_bytes_max(state) - state.siblings.back().value.size() >
          kHeadRoomBytes) {
    return {};
  }
  // The last value ends the record and has no length prefix. Encoding the state with that value
  // empty therefore produces exactly the bytes that precede it.
  State bare = state;
  bare.siblings.back().value = Value();
  std::string head(state_bytes_max(bare), '\0');
  head.resize(static_cast<size_t>(store_state(head.data(), bare) - head.data()));
  return head;
}

bool can_encode_in_place(const State& state) {
  const std::string head = record_head(state);
  return !head.empty() && state.siblings.back().value.has_room(kRecordChecksumBytes + head.size());
}

Value encode_large_record(const KeyRef& key, const State& state) {
  if (const std::string head = record_head(state); !head.empty()) {
    char* front = nullptr;
    Value record = state.siblings.back().value.widened(kRecordChecksumBytes + head.size(), &front);
    if (record.size() != 0) {
      store_bytes(front + kRecordChecksumBytes, head);
      seal_record(key, front, front + record.size());
      return record;
    }
  }
  const auto block =
      ByteBlock::make(static_cast<uint32_t>(kRecordChecksumBytes + state_bytes_max(state)));
  return Value::shared(block, write_record(key, state, block->data()));
}

bool has_valid_checksum(const KeyRef& key, std::string_view record) {
  return record.size() >= kRecordChecksumBytes &&
         load_le<uint32_t>(record.data()) ==
             checksum(key.hash, hash64(record.substr(kRecordChecksumBytes)));
}

void encode_with_checksum(const KeyRef& key, std::string_view content, std::string* out) {
  out->assign(kRecordChecksumBytes, '\0').append(content);
  seal_record(key, out->data(), out->data() + out->size());
}

bool verify_large_record(const KeyRef& key, std::string_view record) {
  return record.size() >= kRecordChecksumBytes &&
         load_le<uint32_t>(record.data()) == checksum_yielding(key, record);
}

Value copy_of_record(std::string_view record) {
  if (Value held = Value::traced(record); held.fills_its_block()) {
    return held;
  }
  const auto block = ByteBlock::make(static_cast<uint32_t>(record.size()));
  return Value::shared(block, {block->data(), store_yielding(block->data(), record)});
}

Value record_without_round(const KeyRef& key, std::string_view record) {
  const std::string_view rest = state_without_round(record.substr(kRecordChecksumBytes));
  if (kRecordChecksumBytes + rest.size() == record.size()) {
    return {};
  }
  const auto block = ByteBlock::make(static_cast<uint32_t>(kRecordChecksumBytes + rest.size()));
  char* const to = block->data();
  const std::string_view made(to, store_yielding(to + kRecordChecksumBytes, rest));
  store_le(to, checksum_yielding(key, made));
  return Value::shared(block, made);
}

bool decode_record(const KeyRef& key, std::string_view record, State* state) {
  if (record.empty()) {
    state->clear();
    return true;
  }
  return has_valid_checksum(key, record) && load_state(record.substr(kRecordChecksumBytes), state);
}

}  // namespace kindred::record
