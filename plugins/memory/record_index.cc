#include "plugins/memory/record_index.h"

#include <xxhash.h>

#include <algorithm>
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

RecordIndex::~RecordIndex() {
  for (Table& table : tables_) {
    table.records.clear();
  }
  tree_.clear_and_dispose(Record::Deleter());
}

Record* RecordIndex::find(std::string_view key, std::uint32_t hash) {
  HashSet& records = table_of(hash).records;
  const auto known_hash = [hash](std::string_view) -> std::size_t { return hash; };
  const auto matches = [hash](std::string_view wanted, const Record& record) {
    return record.hash() == hash && record.key() == wanted;
  };
  const auto found = records.find(key, known_hash, matches);
  return found == records.end() ? nullptr : &*found;
}

// Prefetches in two passes, because a record's address is known only once its bucket is loaded.
void RecordIndex::prefetch(std::span<const std::string_view> keys) {
  constexpr std::size_t kCacheLineBytes = 64;
  constexpr std::size_t kLinesPerRecord = 4;  // Enough for a value of about 100 bytes.
  std::array<std::uint32_t, 16> hashes{};
  while (!keys.empty()) {
    const std::size_t count = std::min(keys.size(), hashes.size());
    for (std::size_t i = 0; i < count; ++i) {
      hashes[i] = Record::hash_of(keys[i]);
      const Table& table = table_of(hashes[i]);
      __builtin_prefetch(&table.buckets[table.bucket_of(hashes[i])]);
    }
    for (const std::uint32_t hash : std::span(hashes).first(count)) {
      Table& table = table_of(hash);
      const std::size_t bucket = table.bucket_of(hash);
      if (const auto first = table.records.begin(bucket); first != table.records.end(bucket)) {
        for (std::size_t line = 0; line < kLinesPerRecord; ++line) {
          __builtin_prefetch(reinterpret_cast<const char*>(&*first) + line * kCacheLineBytes);
        }
      }
    }
    keys = keys.subspan(count);
  }
}

void RecordIndex::put(Record::Ptr owned) {
  Record& record = *owned.release();
  Table& table = table_of(record.hash());
  if (const Record::Ptr replaced{find(record.key(), record.hash())}) {
    table.records.erase(*replaced);
    tree_.replace_node(tree_.iterator_to(*replaced), record);
    data_bytes_ -= replaced->data_bytes();
  } else {
    tree_.insert(record);
  }
  table.records.insert(record);
  table.resize_if_needed();
  data_bytes_ += record.data_bytes();
}

bool RecordIndex::overwrite(std::string_view key, std::string_view value) {
  Record* const record = find(key);
  if (record == nullptr) {
    return false;
  }
  data_bytes_ -= record->data_bytes();
  const bool fits = record->overwrite(value);
  data_bytes_ += record->data_bytes();
  return fits;
}

void RecordIndex::erase(Record& record) {
  Table& table = table_of(record.hash());
  table.records.erase(record);
  table.resize_if_needed();
  data_bytes_ -= record.data_bytes();
  tree_.erase_and_dispose(tree_.iterator_to(record), Record::Deleter());
}

void RecordIndex::Table::resize_if_needed() {
  const bool is_full = records.size() > buckets.size();
  const bool is_sparse = buckets.size() > kBucketsMin && records.size() < buckets.size() / 8;
  if (!is_full && !is_sparse) {
    return;
  }
  try {
    Buckets resized(is_full ? buckets.size() * 2 : buckets.size() / 2);
    records.rehash(HashSet::bucket_traits(resized.data(), resized.size()));
    buckets.swap(resized);
  } catch (const std::bad_alloc&) {
    // The table still works at its old size, and the next change tries again.
  }
}

}  // namespace kindred::plugins::memory
