#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <memory_resource>
#include <string_view>
#include <vector>

#include "protocol/record/record.h"
#include "replication/causal/value.h"
#include "replication/pages/page_storage.h"
#include "replication/ports/ports.h"
#include "server/storage/range_scan.h"

namespace kindred::storage {

/// A key's state that the writing thread will encode into a record.
struct UnencodedRecord {
  KeyRef key;  // Only the hash is set.
  State state;
};

/// A pending write to the engine.
struct GroupedWrite {
  std::string_view stored_key;
  Value record;  // An empty record deletes the key.
  Durability durability = Durability::kMemory;
  bool is_quarantine = false;  // True if the existing record is corrupt and must be quarantined.
  /// True if loads of the key must wait for this write, because its full record is not available.
  bool blocks_loads = false;
  bool is_cancelled = false;  // True if this change was cancelled because an earlier write failed.
  bool needs_ack = false;
  bool is_from_peer = false;  // True if the write counts towards StateStore::replica_queue().
  bool ends_batch = false;    // True if the next write of the group starts a new engine batch.
  size_t queued_bytes = 0;    // The size that was added to the QueueMeter.
  StoreToken token = 0;
  uint64_t number = 0;  // Identifies the write within its store.
  /// If `record` is the head of a paged collection, these are the pages to write with it.
  std::shared_ptr<const pages::PageWrites> pages;
  /// If this is set, it holds the state to encode and write, and `record` is unused. It is always
  /// null for writes in a WriteGroup.
  const UnencodedRecord* unencoded = nullptr;

  /// Returns true if the write builds on the key's previous write, and must fail if that fails.
  bool is_change() const { return pages != nullptr && !pages->is_new_file; }
  /// Returns the size of the record and the pages.
  size_t bytes() const;
  /// Returns `record`, or encodes `unencoded` if it is set.
  Value encoded() const;
};

/// A range read that starts only after the writes in the same WriteGroup have been applied.
struct PendingRangeRead {
  StoreToken token = 0;
  RangeRead read;
};

/// The writes of one group commit, indexed by key so that loads can see them while they are
/// pending. Only the worker modifies the writes, and never while the writer thread is using them.
/// Memory is reused, so adding a write normally does not allocate.
class WriteGroup {
 public:
  WriteGroup();
  WriteGroup(const WriteGroup&) = delete;
  WriteGroup& operator=(const WriteGroup&) = delete;

  /// Adds a write. The key is always copied, and the record is copied if it only borrows its bytes.
  void add(const GroupedWrite& write);
  /// Ends the current engine batch if it has reached `bytes`. Call this only where the group could
  /// be submitted.
  void end_batch_at(size_t bytes);
  /// Returns the key's latest unfinished write, or null. The pointer is valid until the next add(),
  /// and the bytes until clear().
  const GroupedWrite* find(std::string_view stored_key) const;

  size_t size() const { return writes_.size(); }
  const GroupedWrite& operator[](size_t index) const { return writes_[index].write; }
  bool empty() const { return writes_.empty() && ranges.empty(); }
  /// Cancels the key's incremental updates after an earlier write that they build on has failed. It
  /// stops at the next write of a full record, which does not depend on earlier writes, and returns
  /// true if it found one.
  bool cancel_changes(std::string_view stored_key);
  /// Marks the first `count` writes as finished, so that find() ignores them.
  void settle(size_t count) { settled_ = count; }
  void clear();

  /// The range reads that start after the writes.
  std::vector<PendingRangeRead> ranges;
  /// True if the group must go through the engine's log even if no write asks for that.
  bool needs_log = false;

 private:
  struct Entry {
    GroupedWrite write;
    uint32_t hash = 0;
    uint32_t older = 0;  // The 1-based index of the previous entry in the bucket, or 0.
  };

  std::string_view copy(std::string_view bytes);
  void add_to_bucket(size_t index);

  std::unique_ptr<std::byte[]> first_bytes_;
  std::pmr::monotonic_buffer_resource memory_;
  std::vector<Entry> writes_;
  /// The 1-based index of each hash bucket's newest entry, or 0. The size is a power of two.
  std::vector<uint32_t> buckets_;
  size_t settled_ = 0;
  size_t batch_bytes_ = 0;
  bool has_changes_ = false;
};

}  // namespace kindred::storage
