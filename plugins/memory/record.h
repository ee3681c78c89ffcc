// A key and its value in one block of memory.
//
//   u8 key size, or 255 and u32 key size | u32 value size | key | value
//
// Five bytes of header for the usual key; sizes are in the machine's byte order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "plugins/memory/block_pool.h"

namespace kindred::plugins::memory {

// Not owning: whoever holds it in a container calls Records::free.
using Record = char*;

inline constexpr std::size_t kShortKeyBytesMax = 254;
inline constexpr unsigned char kLongKeyMark = 255;

struct RecordView {
  std::string_view key;
  std::string_view value;
};

inline RecordView view_record(const char* record) {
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

inline std::string_view record_key(const char* record) {
  return view_record(record).key;
}

// True when the new value fits into the block and leaves little of it unused; `value` may be the
// record's own.
bool overwrite_in_place(Record record, std::string_view value);

// Makes and frees records. Small ones end with it; large ones have to be freed before.
class Records {
 public:
  // Null when memory is out.
  Record make(std::string_view key, std::string_view value);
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
