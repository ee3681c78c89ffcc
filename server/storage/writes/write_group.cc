#include "server/storage/writes/write_group.h"

#include <cstring>

#include "protocol/record/hash.h"
#include "replication/base/assert.h"
#include "replication/types/collections/collection.h"
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {

namespace {

constexpr size_t kFirstBytes = 64 << 10;
constexpr size_t kFirstBuckets = 64;
constexpr size_t kRetainedWrites = 4096;  // clear() frees the index of a group larger than this.

uint32_t hash_of(std::string_view stored_key) {
  return static_cast<uint32_t>(record::seeded_hash64(stored_key));
}

}  // namespace

Value GroupedWrite::encoded() const {
  if (unencoded == nullptr) {
    return record;
  }
  return record::encode_large_record(unencoded->key, unencoded->state);
}

size_t GroupedWrite::bytes() const {
  return record.size() + (pages != nullptr ? page_bytes(*pages) : 0);
}

WriteGroup::WriteGroup()
    : first_bytes_(std::make_unique_for_overwrite<std::byte[]>(kFirstBytes)),
      memory_(first_bytes_.get(), kFirstBytes),
      buckets_(kFirstBuckets) {}

std::string_view WriteGroup::copy(std::string_view bytes) {
  if (bytes.empty()) {
    return {};
  }
  char* const to = static_cast<char*>(memory_.allocate(bytes.size(), 1));
  std::memcpy(to, bytes.data(), bytes.size());
  return {to, bytes.size()};
}

void WriteGroup::add(const GroupedWrite& write) {
  KINDRED_ASSERT(
      write.unencoded == nullptr,
      "A write is encoded before it joins a group, where an empty record means a delete.");
  Entry& entry = writes_.emplace_back();
  entry.write = write;
  batch_bytes_ += write.bytes();
  // Without the log, a crash could separate a head from its pages.
  needs_log = needs_log || write.pages != nullptr;
  has_changes_ = has_changes_ || write.is_change();
  entry.write.stored_key = copy(write.stored_key);
  if (!write.record.is_owned()) {
    entry.write.record = Value::borrowed(copy(write.record.bytes()));
  }
  entry.hash = hash_of(write.stored_key);
  if (writes_.size() <= buckets_.size()) {
    return add_to_bucket(writes_.size() - 1);
  }
  buckets_.assign(2 * buckets_.size(), 0);
  for (size_t index = 0; index < writes_.size(); ++index) {
    add_to_bucket(index);
  }
}

void WriteGroup::end_batch_at(size_t bytes) {
  if (batch_bytes_ > bytes) {
    writes_.back().write.ends_batch = true;
    batch_bytes_ = 0;
  }
}

void WriteGroup::add_to_bucket(size_t index) {
  Entry& entry = writes_[index];
  uint32_t& newest = buckets_[entry.hash & (buckets_.size() - 1)];
  entry.older = newest;
  newest = static_cast<uint32_t>(index) + 1;
}

const GroupedWrite* WriteGroup::find(std::string_view stored_key) const {
  if (writes_.size() == settled_) {
    return nullptr;
  }
  const uint32_t hash = hash_of(stored_key);
  uint32_t at = buckets_[hash & (buckets_.size() - 1)];
  while (at > settled_) {
    const Entry& entry = writes_[at - 1];
    if (entry.hash == hash && entry.write.stored_key == stored_key) {
      return &entry.write;
    }
    at = entry.older;
  }
  return nullptr;
}

bool WriteGroup::cancel_changes(std::string_view stored_key) {
  if (const bool is_written = find(stored_key) != nullptr; !is_written || !has_changes_) {
    return is_written;
  }
  for (size_t index = settled_; index < writes_.size(); ++index) {
    GroupedWrite& write = writes_[index].write;
    if (write.stored_key == stored_key && !write.is_change()) {
      return true;
    }
    write.is_cancelled = write.is_cancelled || write.stored_key == stored_key;
  }
  return false;
}

void WriteGroup::clear() {
  if (writes_.size() > kRetainedWrites) {
    std::vector<Entry>().swap(writes_);
    buckets_ = std::vector<uint32_t>(kFirstBuckets);
  }
  for (const Entry& entry : writes_) {
    buckets_[entry.hash & (buckets_.size() - 1)] = 0;
  }
  writes_.clear();
  ranges.clear();
  needs_log = false;
  memory_.release();
  settled_ = 0;
  batch_bytes_ = 0;
  has_changes_ = false;
}

}  // namespace kindred::storage
