#pragma once

#include <optional>
#include <span>
#include <vector>

#include "replication/types/key.h"
#include "replication/types/stream/stream.h"

namespace kindred::types {

// Typed access to the entries and the consumer groups of a stream. The functions follow the rules
// of Key.

enum class StreamError : uint8_t {
  kNone,
  kNoKey,
  kNoGroup,
  kGroupExists,
  kIdTooLow,              // The id given to XADD is not above the last id.
  kNoIdLeft,              // The stream has used the highest possible id.
  kBelowTopEntry,         // The id given to XSETID is below the newest entry.
  kEntriesAddedTooSmall,  // XSETID's ENTRIESADDED is below the stream's length.
  kBelowDeletedEntry,     // The id given to XSETID is below the highest deleted id.
};

/// How a deletion treats the consumer groups: the options KEEPREF, DELREF and ACKED.
enum class References : uint8_t { kKeep, kDrop, kOnlyAcknowledged };

/// The trimming options of XADD and XTRIM.
struct StreamTrim {
  enum class By : uint8_t { kNothing, kLength, kId };
  By by = By::kNothing;
  /// The "~" option. Entries are then removed in multiples of 100, unless the stream is trimmed to
  /// nothing.
  bool is_approximate = false;
  uint64_t length = 0;
  StreamId id;
  uint64_t limit = 0;  // The LIMIT for "~", or 0 for none.
  References references = References::kKeep;

  /// Returns whether a trim with the ACKED option goes on to the entry `next`, when it has removed
  /// `removed` of the stream's `size` entries.
  bool reaches(const StreamId& next, size_t removed, size_t size) const {
    return (limit == 0 || removed < limit) &&
           (by == By::kLength ? size - removed > length : by == By::kId && next < id);
  }
};

/// The id argument of XADD.
struct IdToAdd {
  StreamId id;
  bool is_any = false;            // The id "*".
  bool has_any_sequence = false;  // An id such as "5-*".
};

struct AddedEntry {
  StreamError error = StreamError::kNone;
  StreamId id = {};
  bool has_trimmed = false;
};

/// What XDELEX and XACKDEL reply for one id.
enum class EntryDeletion : int8_t { kNotFound = -1, kDeleted = 1, kStillNeeded = 2 };

/// The arguments of XSETID.
struct StreamSetIdArgs {
  StreamId last_id;
  int64_t entries_added = -1;  // -1 keeps the current value.
  StreamId max_deleted_id;     // 0-0 keeps the current value.
};

/// Visits up to `count` entries whose ids lie between the inclusive bounds.
void visit_entries(Key& key, const StreamId& from, const StreamId& to, size_t count,
                   bool is_reversed, FunctionRef<void(const StreamEntry&)> visit);

/// Executes XADD. `fields` is as in StreamEntry. With `only_if_present`, it may give kNoKey.
AddedEntry add_entry(Key& key, const IdToAdd& id, std::string_view fields, const StreamTrim& trim,
                     bool only_if_present);
/// Executes XTRIM, and returns the number of removed entries.
size_t trim_entries(Key& key, const StreamTrim& trim);
/// Executes XDEL or XDELEX, or XACKDEL if there is a group. Stores a result for each id, and
/// returns the number of deleted entries.
size_t delete_entries(Key& key, std::span<const StreamId> ids, References references,
                      std::optional<std::string_view> group, std::vector<EntryDeletion>* results);
StreamError set_last_id(Key& key, const StreamSetIdArgs& given);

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
  size_t acknowledge(std::span<const StreamId> ids);
  /// Executes XREADGROUP with the id ">".
  void read_new(size_t count, bool makes_pending, Attempt attempt, EntryVisitor visit);
  /// Redelivers the consumer's pending entries after an id.
  void read_pending(const StreamId& after, size_t count, EntryVisitor visit);
  void claim(const StreamClaim& claim, std::span<const StreamId> ids, EntryVisitor visit);
  /// Executes XAUTOCLAIM, and returns the next cursor.
  StreamId claim_next(const StreamClaim& claim, EntryVisitor visit);

 private:
  using Change = FunctionRef<bool(ElementEditor&, const StreamIndex&)>;

  /// Loads the group and calls `change`, which returns whether it has changed anything.
  bool write(Change change, bool needs_group = true);
  void store_last_id(const Stream& stream, std::optional<StreamId> id, int64_t entries_read);
  void touch_consumer(const StreamIndex& index, bool is_active);
  bool record_attempt(const StreamIndex& index, bool has_received, Attempt attempt);
  void note_read(const Stream& stream, const StreamId& id);
  void take_over(const StreamClaim& claim, PendingEntry* pending) const;

  Key& key_;
  std::string_view name_;
  std::string_view consumer_;
  StreamError error_ = StreamError::kNone;
  bool has_new_consumer_ = false;
  StreamGroup group_;  // The working copy of the group's own record.
  StreamChange change_;
  std::vector<PendingEntry> delivered_;  // write() adds these to `change_`.
};

/// Typed access for reading a stream's metadata and groups. stream() has the metadata, the last
/// entry and what the factory function names.
class StreamView {
 public:
  static StreamView of_group(Key& key, std::string_view group);
  static StreamView of_first_entry(Key& key);
  /// Loads the first entry, all consumer groups, and each consumer's first pending entry.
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
  uint64_t groups() const { return index_.groups().count(); }
  uint64_t consumers(std::string_view group) const;
  uint64_t pending(std::string_view group) const { return index_.owned(group).count(); }
  uint64_t pending(std::string_view group, std::string_view consumer) const {
    return index_.owned(group, consumer).count();
  }

 private:
  /// `load` calls the following methods for what stream() needs.
  StreamView(Key& key, FunctionRef<void(StreamView&)> load);

  void add(const ElementRange& range);
  void add_group(std::string_view group);
  /// Adds the first `wanted` pending entries of each of the group's consumers.
  void add_owned_by_each(std::string_view group, size_t wanted);

  const Elements elements_;
  const StreamIndex index_{elements_};
  StreamReader reader_;
  Stream stream_;
};

}  // namespace kindred::types
