#include "server/storage/writes/dirty_records.h"

#include <algorithm>
#include <memory>

#include "replication/base/assert.h"

namespace kindred::storage {
namespace {

constexpr size_t kDirtyRecordOverheadBytes = sizeof(DirtyRecords::Record) + 96;

size_t dirty_page_bytes(const pages::SharedPage& page) {
  constexpr size_t kOverheadBytes = 64;
  // A branch takes twice as much memory as its encoding.
  return kOverheadBytes + (page == nullptr ? 0 : page->encoded_bytes() * (page->is_leaf() ? 1 : 2));
}

}  // namespace

const DirtyRecords::Record* DirtyRecords::find(std::string_view stored_key) const {
  const auto found = empty() ? index_.end() : index_.find(stored_key);
  return found != index_.end() ? &*found->second : nullptr;
}

void DirtyRecords::add(uint16_t slot, const GroupedWrite& write) {
  auto found = index_.find(write.stored_key);
  if (found == index_.end()) {
    const auto bucket = static_cast<uint8_t>(slot / kSlotsPerBucket);
    Record& added = buckets_[bucket].emplace_back();
    added.stored_key = write.stored_key;
    added.since = ++last_since_;
    added.bucket = bucket;
    added.bytes = kDirtyRecordOverheadBytes + added.stored_key.size();
    bytes_ += added.bytes;
    found = index_.emplace(added.stored_key, std::prev(buckets_[bucket].end())).first;
  } else {
    found->second->earlier_tokens.push_back(found->second->write.token);
  }

  Record& record = *found->second;
  KINDRED_ASSERT(!record.file || (write.is_change() && write.pages->file == record.file->file),
                 "Dirty pages are written before their collection is replaced.");
  bytes_ -= record.bytes;
  record.bytes += write.record.size() - record.write.record.size();
  const Durability durability = std::max(record.write.durability, write.durability);
  record.write = write;
  record.write.stored_key = record.stored_key;
  record.write.record.own();
  record.write.durability = durability;
  record.write.pages = nullptr;
  if (write.pages != nullptr) {
    if (!record.file) {
      record.file = {write.pages->file, write.pages->is_new_file, {}, write.pages->pin};
    }
    for (const pages::PageWrites::Write& one : write.pages->pages) {
      const auto [page, is_new] = record.pages.try_emplace(one.number);
      record.bytes += dirty_page_bytes(one.page) - (is_new ? 0 : dirty_page_bytes(page->second));
      page->second = one.page;
    }
  }
  bytes_ += record.bytes;
}

void DirtyRecords::move_to(Records* taken, Records::iterator record) {
  index_.erase(record->stored_key);
  bytes_ -= record->bytes;
  if (record->file) {
    for (auto& [number, page] : record->pages) {
      record->file->pages.push_back({number, std::move(page)});
    }
    std::ranges::sort(record->file->pages, {}, &pages::PageWrites::Write::number);
    record->write.pages = std::make_shared<const pages::PageWrites>(std::move(*record->file));
  }
  taken->splice(taken->end(), buckets_[record->bucket], record);
}

DirtyRecords::Records DirtyRecords::take(std::string_view stored_key) {
  Records taken;
  if (const auto found = empty() ? index_.end() : index_.find(stored_key); found != index_.end()) {
    move_to(&taken, found->second);
  }
  return taken;
}

DirtyRecords::Records DirtyRecords::take_slots(uint16_t first, uint16_t last) {
  Records taken;
  for (size_t bucket = first / kSlotsPerBucket;
       bucket <= last / kSlotsPerBucket && bucket < kBuckets; ++bucket) {
    while (!buckets_[bucket].empty()) {
      move_to(&taken, buckets_[bucket].begin());
    }
  }
  return taken;
}

void DirtyRecords::begin_checkpoint() {
  requested_through_ = last_since_;
  if (!has_due() && !empty()) {
    due_through_ = requested_through_;
    next_due_bucket_ = 0;
  }
}

DirtyRecords::Records DirtyRecords::take_due(size_t bytes) {
  Records taken;
  for (const size_t before = bytes_; has_due() && before - bytes_ < bytes;) {
    Records& bucket = buckets_[next_due_bucket_];
    if (bucket.empty() || bucket.front().since > due_through_) {
      if (++next_due_bucket_ == kBuckets && due_through_ < requested_through_) {
        begin_checkpoint();
      }
    } else {
      move_to(&taken, bucket.begin());
    }
  }
  return taken;
}

}  // namespace kindred::storage
