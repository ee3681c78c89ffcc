#pragma once

#include <optional>
#include <span>
#include <vector>

#include "replication/types/stream/stream_entries.h"
#include "replication/types/stream/stream_index.h"

namespace kindred::types {

/// Estimates the memory that it takes to make entries pending. Each repeats the names of its group
/// and consumer, which are copied into two indexes, the log and the messages to the replicas.
inline uint64_t delivery_bytes(size_t entries, std::string_view group, std::string_view consumer) {
  constexpr uint64_t kCopies = 8;
  return kCopies * entries * (group.size() + consumer.size());
}

/// The options of XCLAIM and XAUTOCLAIM.
struct StreamClaim {
  /// XAUTOCLAIM examines at most this many pending entries for each one that it may claim.
  static constexpr int64_t kAttemptsPerEntry = 10;

  int64_t idle_min_ms = 0;
  std::optional<int64_t> idle_ms = {};       // XCLAIM's IDLE option.
  std::optional<int64_t> delivered_ms = {};  // XCLAIM's TIME option.
  std::optional<int64_t> deliveries = {};    // XCLAIM's RETRYCOUNT option.
  StreamId last_id;                          // XCLAIM's LASTID option.
  bool is_forced = false;                    // XCLAIM's FORCE option.
  bool ids_only = false;                     // The JUSTID option.
  StreamId from;                             // XAUTOCLAIM's start id.
  int64_t count = 0;                         // XAUTOCLAIM's COUNT option.
};

/// The arguments of the extended form of XPENDING.
struct PendingRange {
  StreamId from;
  StreamId to = kHighestStreamId;
  int64_t count = 0;
  int64_t idle_min_ms = 0;
  std::optional<std::string_view> consumer = {};

  bool matches(const PendingEntry& pending, uint64_t now_ms) const {
    return pending.id >= from && pending.id <= to &&
           (idle_min_ms == 0 || pending.idle_ms(now_ms) >= idle_min_ms) &&
           (!consumer || *consumer == pending.consumer);
  }
};

/// Typed access for changing a consumer group. The methods follow the rules of Key. Where they
/// visit entries, an entry with empty `fields` is pending, but has been deleted.
class ConsumerGroup {
 public:
  using EntryVisitor = FunctionRef<void(const StreamEntry&)>;

  /// When an attempt that receives no entries creates the consumer or updates its seen time. That
  /// is a replicated write and wakes all blocked consumers, so a blocking read does it rarely.
  enum class Attempt : uint8_t { kRecorded, kBlocking, kUnrecorded };

  ConsumerGroup(Key& key, std::string_view name, std::string_view consumer = {})
      : key_(key), name_(name), consumer_(consumer) {}

  /// These describe the last call.
  StreamError error() const { return error_; }
  bool has_new_consumer() const { return has_new_consumer_; }
  uint64_t delivered_bytes() const { return delivery_bytes(delivered_.size(), name_, consumer_); }

  /// An `id` of nullopt stands for the stream's last id.
  void create(std::optional<StreamId> id, int64_t entries_read, bool makes_stream);
  void set_id(std::optional<StreamId> id, int64_t entries_read);
  bool destroy();
  bool create_consumer();
  /// Returns how many pending entries the consumer had, or nullopt if it did not exist.
  std::optional<size_t> delete_consumer();
  /// Returns how many of the ids were pending.
  size_t acknowledge(std::vector<StreamId> ids);
  /// Executes XREADGROUP with the id ">".
  void read_new(size_t count, bool makes_pending, Attempt attempt, EntryVisitor visit);
  /// Redelivers the consumer's pending entries after an id.
  void read_pending(const StreamId& after, size_t count, EntryVisitor visit);
  void claim(const StreamClaim& claim, std::span<const StreamId> ids, EntryVisitor visit);
  /// Executes XAUTOCLAIM, and returns the next cursor.
  StreamId claim_next(const StreamClaim& claim, EntryVisitor visit);

 private:
  /// Receives the group's last delivered id, or nullopt if the group does not exist.
  using SelectMore = FunctionRef<void(CollectionSubset&, const std::optional<StreamId>& delivered)>;

  /// Loads the group and calls `change`, which returns whether `change_` must be applied.
  bool write(SelectMore select, FunctionRef<bool()> change, bool needs_group = true);
  void store_last_id(std::optional<StreamId> id, int64_t entries_read);
  void touch_consumer(bool is_active);
  bool record_attempt(bool has_received, Attempt attempt);
  void note_read(const StreamId& id);
  void take_over(const StreamClaim& claim, PendingEntry* pending) const;

  Key& key_;
  std::string_view name_;
  std::string_view consumer_;
  StreamError error_ = StreamError::kNone;
  bool has_new_consumer_ = false;
  Stream stream_;
  StreamGroup group_;  // The working copy of the group.
  StreamChange change_;
  std::vector<PendingEntry> delivered_;  // write() adds these to `change_`.
};

/// Typed access for reading a stream's metadata and groups. stream() has the metadata, the last
/// entry and what the factory function names, and more if the stream is small.
class StreamView {
 public:
  static StreamView of_group(Key& key, std::string_view group);
  static StreamView of_first_entry(Key& key);
  /// It has the first entry and all groups.
  static StreamView of_groups(Key& key);
  static StreamView of_consumers(Key& key, std::string_view group);
  /// It has all groups and consumers, `count` entries, and as many pending ones of each consumer.
  static StreamView of_all(Key& key, size_t count);
  /// It has the group, its last pending entry, and the first one of each consumer.
  static StreamView of_pending(Key& key, std::string_view group);
  /// It has the group, and the pending entries that XPENDING returns for the range.
  static StreamView of_pending(Key& key, std::string_view group, const PendingRange& range);

  StreamView(const StreamView&) = delete;
  StreamView& operator=(const StreamView&) = delete;

  const Stream& stream() const { return stream_; }
  // These totals include the records that have not been loaded. `group` must be in stream().
  uint64_t groups() const;
  uint64_t consumers(std::string_view group) const;
  uint64_t pending(std::string_view group) const;
  uint64_t pending(std::string_view group, std::string_view consumer) const;

 private:
  StreamView(Key& key, FunctionRef<void(CollectionSubset&, const StreamIndex&)> select);

  const Collection* all_;
  KeyPart part_;
  Stream stream_;
};

}  // namespace kindred::types
