#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>

#include "replication/base/function_ref.h"
#include "replication/core/store/local_key_state.h"
#include "replication/entropy/budget.h"
#include "replication/ports/key_cursor.h"
#include "replication/ports/ports.h"

namespace kindred::core {

struct ShardCore;

/// Receives the entries, or none if `ok` is false.
using ConvertedRange = std::function<void(bool ok, std::span<const RangeEntry> entries, Now now)>;

/// Prepares the result of a range read for the components of a shard, which never see the head of
/// a paged collection. They get a summary instead; see RangeEntry::full_digest.
///
/// Calls `then` during this call, unless a flush has deleted part of a collection, which then has
/// to be loaded. Corrupt records are quarantined and make the result fail. With `passes_corrupt`,
/// they are passed on instead.
void convert_scanned(ShardCore& core, std::span<const RangeEntry> stored, bool passes_corrupt,
                     Now now, ConvertedRange then);

struct ScanOptions {
  /// The background work that pays for the page. Without it, the scan is not rate-limited. The
  /// values are not charged, because most visitors do not use them.
  std::optional<entropy::BackgroundWork> work = {};
  uint32_t entries_max = 256;
  uint32_t bytes_max = 1U << 20;
  bool values_wanted = false;
  /// A corrupt record is always quarantined. This says whether the scan goes on without it, which
  /// local upkeep must do, because the record can stay for as long as the other replicas are down.
  bool skips_corrupt = false;
  uint16_t last_slot = kSlotCount - 1;  // The inclusive end of the scan, as in FetchRange.
  uint64_t last_hash = ~uint64_t{0};
};

/// The result of one read. It is valid only during the call that receives it.
struct ScannedPage {
  ScanOptions options;
  bool ok = false;
  std::span<const RangeEntry> entries = {};
  bool is_last = false;
};

/// A decoded record. The state of a paged collection is only a summary.
struct VisitedKey {
  const RangeEntry& entry;
  /// The versions that a flush has deleted are removed, except from a hint.
  State state = {};
  bool was_partly_flushed = false;

  KeyStats stats() const { return key_stats(entry, state); }
};

/// Reads a local replica, or the hints for one, page by page in storage order. The background work
/// that visits all keys of a partition uses it (docs/design/repair.md). A page may miss writes that
/// were made after read() was called. Not thread-safe.
class PartitionScanner {
 public:
  using OnPage = std::function<void(const ScannedPage& page, Now now)>;

  /// Cancels any read, and continues after `from`. By default that is the partition's beginning.
  /// With `hint_for`, the scan reads the hints for that node. `core` must outlive this object.
  void start(ShardCore& core, uint16_t partition, KeyCursor from = {}, NodeId hint_for = 0);
  /// Drops the result of the current read. Destroying or overwriting the scanner does the same.
  void cancel() { read_.reset(); }
  /// Requests the next page, for which `on_page` runs later. Returns false, and does nothing, if a
  /// read is in progress or the background budget is used up.
  bool read(const ScanOptions& options, Now now, OnPage on_page);
  /// Passes the page's keys to `visitor`, and moves the cursor past each. If `visitor` returns
  /// false, the next page begins with that key again. Returns true if the partition has ended.
  bool visit(const ScannedPage& page, FunctionRef<bool(VisitedKey& key)> visitor);
  /// Returns whether the last visit() met a page or record that could not be read.
  bool has_failed() const { return has_failed_; }

  bool is_reading() const { return read_ != nullptr && !read_->has_arrived; }
  const KeyCursor& cursor() const { return cursor_; }

 private:
  friend class ScannerReads;
  struct Read {
    bool has_arrived = false;
    ScanOptions options;
    OnPage on_page;
  };

  ShardCore* core_ = nullptr;
  uint16_t partition_ = 0;
  NodeId hint_for_ = 0;
  KeyCursor cursor_;
  std::shared_ptr<Read> read_;
  bool has_failed_ = false;
};

/// Passes the results of a shard's range reads to the scanners that still wait for them.
class ScannerReads {
 public:
  /// Handles a token of IdKind::kScanner.
  void on_range_read(ShardCore& core, StoreToken token, bool ok,
                     std::span<const RangeEntry> entries, bool done, Now now);

 private:
  friend class PartitionScanner;

  std::unordered_map<StoreToken, std::weak_ptr<PartitionScanner::Read>> reads_;
  uint64_t counter_ = 0;
};

}  // namespace kindred::core
