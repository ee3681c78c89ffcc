#include "plugins/memory/record.h"

#include <malloc.h>

#include <cstdlib>
#include <new>
#include <utility>

namespace kindred::plugins::memory {
namespace {

bool is_small(std::size_t record_bytes) {
  return record_bytes <= BlockPool::kBlockBytesMax;
}

// Rounds up to malloc's usable block size, which is a multiple of 16 minus a one-word header. The
// record can later grow into the slack.
std::size_t full_block(std::size_t bytes) {
  constexpr std::size_t kGrain = 16;
  return (bytes + sizeof(std::size_t) + kGrain - 1) / kGrain * kGrain - sizeof(std::size_t);
}

std::size_t bytes_before_value(const char* record) {
  return static_cast<std::size_t>(view_fields(record).value.data() - record);
}

std::size_t bytes_of(const char* record) {
  const std::size_t value_size = view_fields(record).value.size();
  return bytes_before_value(record) +
         (value_size == kExternalMark ? sizeof(ExternalValue) : value_size);
}

// Returns the size of a malloc block, including its header.
std::size_t large_block_bytes(Record record) {
  return ::malloc_usable_size(record) + sizeof(std::size_t);
}

}  // namespace

Record Records::make(std::string_view key, std::string_view value) {
  const bool short_key = key.size() <= kShortKeyBytesMax;
  const std::size_t bytes = (short_key ? 5 : 9) + key.size() + value.size();
  const Record record =
      is_small(bytes) ? small_.take(bytes) : static_cast<Record>(std::malloc(full_block(bytes)));
  if (record == nullptr) {
    return nullptr;
  }
  if (is_small(bytes)) {
    small_bytes_ += BlockPool::block_bytes(bytes);
  } else {
    large_bytes_ += large_block_bytes(record);
  }
  char* cursor = record;
  *cursor++ = static_cast<char>(short_key ? key.size() : kLongKeyMark);
  if (!short_key) {
    const auto key_size = static_cast<std::uint32_t>(key.size());
    std::memcpy(cursor, &key_size, sizeof(key_size));
    cursor += sizeof(key_size);
  }
  const auto value_size = static_cast<std::uint32_t>(value.size());
  std::memcpy(cursor, &value_size, sizeof(value_size));
  cursor += sizeof(value_size);
  std::memcpy(cursor, key.data(), key.size());
  if (!value.empty()) {
    std::memcpy(cursor + key.size(), value.data(), value.size());
  }
  return record;
}

Record Records::make(std::string_view key, std::string_view value,
                     std::shared_ptr<const void> owner) {
  const ExternalValue kept{value.data(), value.size(),
                           new (std::nothrow) std::shared_ptr<const void>(std::move(owner))};
  const Record record = kept.owner == nullptr
                            ? nullptr
                            : make(key, {reinterpret_cast<const char*>(&kept), sizeof kept});
  if (record == nullptr) {
    delete kept.owner;
    return nullptr;
  }
  std::memcpy(record + bytes_before_value(record) - key.size() - sizeof kExternalMark,
              &kExternalMark, sizeof kExternalMark);
  large_bytes_ += kept.size;
  return record;
}

void Records::free(Record record) {
  if (const RecordView fields = view_fields(record); fields.value.size() == kExternalMark) {
    const ExternalValue kept = external_value(fields);
    large_bytes_ -= kept.size;
    delete kept.owner;
  }
  if (const std::size_t bytes = bytes_of(record); is_small(bytes)) {
    small_bytes_ -= BlockPool::block_bytes(bytes);
    small_.give_back(record);
  } else {
    large_bytes_ -= large_block_bytes(record);
    std::free(record);
  }
}

// free() derives the allocator and the size class from the record's size, so an overwrite must
// change neither.
bool overwrite_in_place(Record record, std::string_view value) {
  const RecordView old = view_fields(record);
  if (old.value.size() == kExternalMark) [[unlikely]] {
    return false;
  }
  const std::size_t value_at = bytes_before_value(record);
  const std::size_t before = value_at + old.value.size();
  const std::size_t after = value_at + value.size();
  if (is_small(before) || is_small(after)) {
    if (BlockPool::block_bytes(before) != BlockPool::block_bytes(after)) {
      return false;
    }
  } else if (const std::size_t block = ::malloc_usable_size(record);
             after > block || after < block / 2) {
    return false;
  }
  const auto value_size = static_cast<std::uint32_t>(value.size());
  std::memcpy(record + value_at - old.key.size() - sizeof(value_size), &value_size,
              sizeof(value_size));
  if (!value.empty()) {
    std::memmove(record + value_at, value.data(), value.size());
  }
  return true;
}

}  // namespace kindred::plugins::memory
