// A key and its value in one block of memory.
//
//   u8 key size, or 255 and u32 key size | u32 value size | key | value
//
// Five bytes of header for the usual key; sizes are in the machine's byte order. Of a large
// value that stays where the host has it, a KeptValue stands in its place.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

#include "plugins/memory/block_pool.h"

namespace kindred::plugins::memory {

// Not owning: whoever holds it in a container calls Records::free.
using Record = char*;

inline constexpr std::size_t kShortKeyBytesMax = 254;
inline constexpr unsigned char kLongKeyMark = 255;

// As a value's size: a KeptValue follows the key.
inline constexpr std::uint32_t kKeptMark = UINT32_MAX;
struct KeptValue {
  const char* data;
  std::size_t size;
  std::shared_ptr<const void>* owner;  // the record's
};

struct RecordView {
  std::string_view key;
  std::string_view value;
};

// The value as it lies in the record; kKeptMark long where it is kept elsewhere.
inline RecordView view_fields(const char* record) {
  const auto short_size = static_cast<unsigned char>(record[0]);
  std::uint32_t key_size = short_size;
  const char* cursor = record + 1;
  if (short_size == kLongKeyMark) {
    std::memcpy(&key_size, cursor, sizeof(key_size));
    cursor += sizeof(key_size);
  }
  std::uint32_t value_size = 0;
  std::memcpy(&value_size, cursor, sizeof(value_size));
  cursor += sizeof(value_size);
  return {{cursor, key_size}, {cursor + key_size, value_size}};
}

inline KeptValue kept_value(const RecordView& fields) {
  KeptValue kept{};
  std::memcpy(&kept, fields.value.data(), sizeof kept);
  return kept;
}

inline RecordView view_record(const char* record) {
  const RecordView fields = view_fields(record);
  if (fields.value.size() != kKeptMark) [[likely]] {
    return fields;
  }
  const KeptValue kept = kept_value(fields);
  return {fields.key, {kept.data, kept.size}};
}

inline std::string_view record_key(const char* record) {
  return view_fields(record).key;
}

// True when the new value fits into the block and leaves little of it unused; `value` may be the
// record's own.
bool overwrite_in_place(Record record, std::string_view value);

// Makes and frees records. Small ones end with it; large ones have to be freed before.
class Records {
 public:
  // Null when memory is out.
  Record make(std::string_view key, std::string_view value);
  // The same without a copy of the value, which `owner` keeps.
  Record make(std::string_view key, std::string_view value, std::shared_ptr<const void> owner);
  void free(Record record);

  std::size_t mapped_bytes() const { return small_.memory_bytes(); }
  bool any_large() const { return large_bytes_ != 0; }
  // Of the blocks that records have.
  std::size_t block_bytes() const { return small_bytes_ + large_bytes_; }

 private:
  BlockPool small_;
  std::size_t small_bytes_ = 0;
  std::size_t large_bytes_ = 0;
};

}  // namespace kindred::plugins::memory
