#include "plugins/memory/record.h"

#include <xxhash.h>

#include <new>
#include <random>
#include <string>

namespace kindred::plugins::memory {

namespace {

// Rounds up to the allocator's alignment. A value can later grow into the padding.
std::size_t padded(std::size_t bytes) {
  constexpr std::size_t kAlignment = alignof(std::max_align_t);
  return (bytes + kAlignment - 1) / kAlignment * kAlignment;
}

}  // namespace

Record::Ptr Record::make(std::string_view key, std::string_view value,
                         const std::shared_ptr<const void>& value_owner) {
  const bool is_shared = value_owner != nullptr;
  const std::size_t payload_bytes =
      is_shared ? padded(key.size()) + sizeof(SharedValue) : padded(key.size() + value.size());
  Ptr record(new (::operator new(sizeof(Record) + payload_bytes)) Record);
  record->hash_ = hash_of(key);
  record->key_size_ = static_cast<std::uint32_t>(key.size());
  record->value_size_ = static_cast<std::uint32_t>(value.size());
  record->is_shared_ = is_shared;
  key.copy(record->payload(), key.size());
  if (is_shared) {
    std::construct_at(record->shared_value(), value_owner, value.data());
  } else {
    value.copy(record->payload() + key.size(), value.size());
  }
  return record;
}

void Record::Deleter::operator()(Record* record) const noexcept {
  if (record->is_shared_) {
    std::destroy_at(record->shared_value());
  }
  record->~Record();
  ::operator delete(record);
}

std::uint32_t Record::hash_of(std::string_view key) {
  // A random seed prevents clients from choosing colliding keys.
  static const std::uint64_t seed = std::random_device()();
  return static_cast<std::uint32_t>(XXH3_64bits_withSeed(key.data(), key.size(), seed));
}

bool Record::overwrite(std::string_view value) {
  if (is_shared_ || padded(key_size_ + value.size()) != padded(data_bytes())) {
    return false;
  }
  std::char_traits<char>::move(payload() + key_size_, value.data(), value.size());
  value_size_ = static_cast<std::uint32_t>(value.size());
  return true;
}

Record::SharedValue* Record::shared_value() const {
  return reinterpret_cast<SharedValue*>(payload() + padded(key_size_));
}

}  // namespace kindred::plugins::memory
