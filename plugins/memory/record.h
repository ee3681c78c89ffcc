// A key and its value in one block of memory:
//
//   u8 key size, or 255 and u32 key size | u32 value size | key | value
//
// Sizes use native byte order. If a large value stays in the server's buffer, the record holds an
// ExternalValue in place of the value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

#include "plugins/memory/block_pool.h"

namespace kindred::plugins::memory {

// A raw pointer to a record. The container that stores it must call Records::free().
using Record = char*;

inline constexpr std::size_t kShortKeyBytesMax = 254;
inline constexpr unsigned char kLongKeyMark = 255;

// A special value size which means that the key is followed by an ExternalValue instead of the
// value's bytes.
inline constexpr std::uint32_t kExternalMark = UINT32_MAX;
struct ExternalValue {
  const char* data;
  std::size_t size;
  std::shared_ptr<const void>* owner;  // Keeps `data` alive, and is deleted with the record.
};

struct RecordView {
  std::string_view key;
  std::string_view value;
};

// Returns the record's raw fields. If the value is stored externally, its size is kExternalMark.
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

inline ExternalValue external_value(const RecordView& fields) {
  ExternalValue kept{};
  std::memcpy(&kept, fields.value.data(), sizeof kept);
  return kept;
}

inline RecordView view_record(const char* record) {
  const RecordView fields = view_fields(record);
  if (fields.value.size() != kExternalMark) [[likely]] {
    return fields;
  }
  const ExternalValue kept = external_value(fields);
  return {fields.key, {kept.data, kept.size}};
}

inline std::string_view record_key(const char* record) {
  return view_fields(record).key;
}

// Overwrites the value if the new one fits the block without wasting much space, and returns
// whether it did. `value` may point into the record.
bool overwrite_in_place(Record record, std::string_view value);

// Allocates and frees records. The destructor frees small records, but large ones must be freed
// explicitly.
class Records {
 public:
  // Copies the key and value into a new record. Returns null if out of memory.
  Record make(std::string_view key, std::string_view value);
  // Creates a record that references the value without copying it. `owner` keeps the value alive.
  Record make(std::string_view key, std::string_view value, std::shared_ptr<const void> owner);
  void free(Record record);

  std::size_t mapped_bytes() const { return small_.memory_bytes(); }
  bool any_large() const { return large_bytes_ != 0; }
  // Returns the total size of the blocks allocated to records.
  std::size_t block_bytes() const { return small_bytes_ + large_bytes_; }

 private:
  BlockPool small_;
  std::size_t small_bytes_ = 0;
  std::size_t large_bytes_ = 0;
};

}  // namespace kindred::plugins::memory
