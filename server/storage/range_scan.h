#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"
#include "protocol/record/large_records.h"
#include "replication/ports/messages.h"

namespace kindred::storage {

/// One page of records read from a partition. It owns their bytes.
struct RangeContent {
  plugins::Status status;
  bool done = false;
  uint16_t partition = 0;
  /// Several partitions can cover the same hash slots, because a key pattern with its own
  /// replication factor has its own partitions. If this is false, entries() returns only the keys
  /// of `partition`. If true, it returns every key that was read. It is true for scans of hints
  /// (writes kept for unreachable replicas), which are tracked by slot range.
  bool is_of_all_layers = false;
  std::string bytes;  // The concatenated engine keys and small records.
  struct Piece {
    size_t key_size;
    size_t record_size;
    /// Points to a large record. Null if the record follows its key in `bytes`.
    const char* record = nullptr;
    KeySize full_size = {};  // Set if the values were stripped from the record.
  };
  std::vector<Piece> pieces;
  std::vector<record::CheckedRecord>
      unchecked;  // Owns the large records, which are not stored in `bytes`.
  /// The large records whose checksums are valid. For a hint (a write kept for another replica),
  /// this also holds a copy without the hint's metadata, ready to be sent.
  std::vector<record::CheckedRecord> large;

  /// Verifies the large records and populates `large`. This is slow, so call it off the worker
  /// thread.
  void check_large();

  /// Sets `out` to views of the records that belong to the partition, and adds the large ones to
  /// the cache `verified`. Records with a corrupt engine key are skipped.
  void entries(const KeyPartitions& partitions, record::LargeRecords* verified,
               std::vector<RangeEntry>* out) const;
};

/// A resumable read of one page of a partition. The engine orders keys by hash slot, and a key
/// pattern with its own replication factor has its own partitions for the same slots. The range
/// being read can therefore include keys of other partitions. The read pauses after skipping many
/// such keys, to let other work run. Writes made during a pause may appear in the result.
class RangeRead {
 public:
  /// The number of keys of other partitions that the read skips before it pauses.
  static constexpr size_t kOthersAtOnceMax = 4096;

  explicit RangeRead(const FetchRange& request) : range_(request), after_key_(request.after_key) {}

  /// Continues the read on any thread that may use the engine. Returns false if it paused and must
  /// be called again.
  [[nodiscard]] bool advance(plugins::Engine& engine, const KeyPartitions& partitions);
  /// Returns the result once the read has finished.
  RangeContent& content() { return content_; }

 private:
  void add(std::string_view stored_key, std::string_view record, const KeyPartitions& partitions);

  /// The requested range. `range_.after_key` may point to freed memory, so use `after_key_`
  /// instead.
  FetchRange range_;
  std::string after_key_;  // An owned copy of the request's after_key.
  std::string next_;       // The engine key at which to resume after a pause.
  RangeContent content_;
  size_t content_bytes_ = 0;
};

/// The result of scanning the engine at startup.
struct Inventory {
  plugins::Status status;
  uint64_t records = 0;
  uint64_t damaged = 0;
  /// The number of replicas that needed no scan, because their Merkle trees and key counts were
  /// saved at shutdown.
  uint64_t known_replicas = 0;
};

/// Callbacks for the startup scan. `found` and `damaged` run inside Engine::scan(), so they must
/// not use the engine.
struct InventoryVisitor {
  /// Returns true if the partition's records, metadata and hints should be reported.
  std::function<bool(uint32_t partition)> wanted;
  /// Returns true if the partition's records can be skipped. Called once per partition.
  std::function<bool(uint32_t partition)> knows;
  /// Returns true if the partition is assigned to this node.
  std::function<bool(uint32_t partition)> is_assigned;
  /// Reports a partition that may have unread records, because `data_bytes_max` was reached.
  std::function<void(uint32_t partition)> skipped;
  std::function<void(const KeyRef&, const State&)> found;
  std::function<void(const KeyRef&)> damaged;
  std::function<void(uint64_t records)> progress;  // Called periodically.
  /// The scan stops reading user data after about this many bytes.
  uint64_t data_bytes_max = UINT64_MAX;
};

/// Scans the engine at startup, verifies each record and passes it to `visitor`. The scan covers
/// user data up to the visitor's limit, and all tombstone cleanup state, partition logs and hinted
/// writes.
Inventory take_inventory(plugins::Engine& engine, const KeyPartitions& partitions,
                         const InventoryVisitor& visitor);

/// Returns the engine key under which a corrupt record is quarantined.
std::string quarantine_key(std::string_view stored_key);

}  // namespace kindred::storage
