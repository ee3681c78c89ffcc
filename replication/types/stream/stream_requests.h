#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/element_request.h"
#include "replication/types/stream/stream.h"

namespace kindred::types {

/// Returns whether this kind of request is specific to streams.
[[nodiscard]] constexpr bool is_stream_request(ElementRequest::What what) {
  return (what >= ElementRequest::What::kEntries &&
          what <= ElementRequest::What::kPendingEntries) ||
         (what >= ElementRequest::What::kAddEntry && what <= ElementRequest::What::kClaimNext) ||
         what == ElementRequest::What::kDeleteEntries;
}

/// Errors of stream commands, returned as negative values of Outcome::integer.
enum class StreamError : int64_t {
  kNoKey = -1,
  kNoGroup = -2,
  kGroupExists = -3,
  kIdTooLow = -4,              // The id given to XADD is not above the last id.
  kNoIdLeft = -5,              // The stream has used the highest possible id.
  kBelowTopEntry = -6,         // The id given to XSETID is below the newest entry.
  kEntriesAddedTooSmall = -7,  // XSETID's ENTRIESADDED is below the stream's length.
  kNoSequenceLeft = -8,        // The millisecond given to XADD has no sequence numbers left.
  kBelowDeletedEntry = -9,     // The id given to XSETID is below the highest deleted id.
};

/// The options of a stream request, stored in its `cursor` field.
namespace stream_flag {
inline constexpr uint64_t kReversed = 1;       // XREVRANGE.
inline constexpr uint64_t kAnyId = 2;          // XADD with the id "*".
inline constexpr uint64_t kAnySequence = 4;    // XADD with the id "<ms>-*".
inline constexpr uint64_t kOnlyIfPresent = 8;  // XADD NOMKSTREAM.
inline constexpr uint64_t kMakesStream = 16;   // XGROUP CREATE MKSTREAM.
inline constexpr uint64_t kNotPending = 32;    // XREADGROUP NOACK.
inline constexpr uint64_t kOfLastEntry = 64;   // XGROUP CREATE or SETID with the id "$".
/// Creates the consumer, or updates its seen time, even if it receives no entries.
inline constexpr uint64_t kRecordsAttempt = 256;
inline constexpr uint64_t kMayBlock = 512;           // XREADGROUP BLOCK.
inline constexpr uint64_t kDropsReferences = 2048;   // The DELREF option.
inline constexpr uint64_t kOnlyAcknowledged = 4096;  // The ACKED option.
inline constexpr uint64_t kAcknowledges = 8192;      // XACKDEL.
/// The flags that make a deletion depend on the consumer groups.
inline constexpr uint64_t kInvolvesGroups = kDropsReferences | kOnlyAcknowledged | kAcknowledges;
}  // namespace stream_flag

/// Returns whether the request has any of these stream_flag bits.
inline bool has_stream_flag(const ElementRequest& request, uint64_t flags) {
  return (request.cursor & flags) != 0;
}

/// What XDELEX and XACKDEL reply for one id.
enum class EntryDeletion : int8_t { kNotFound = -1, kDeleted = 1, kStillNeeded = 2 };

/// The form of XINFO, stored in the `cursor` field of a kStreamParts request.
enum class StreamDetail : uint8_t {
  kStream,     // Only the metadata and entries.
  kGroups,     // Also the groups.
  kConsumers,  // The group in the second argument, and its consumers.
  kFull,       // All groups and consumers, and the first `integer` pending entries of each.
};

/// Returns an argument of the request, or an empty string if there are too few.
inline std::string_view stream_argument(const ElementRequest& request, size_t index) {
  return index < request.arguments.size() ? request.arguments[index] : std::string_view();
}

/// Returns the request's COUNT, or SIZE_MAX if there is no limit.
inline size_t entries_wanted(const ElementRequest& request) {
  return request.integer <= 0 ? SIZE_MAX : static_cast<size_t>(request.integer);
}

/// Estimates the memory that it takes to make entries pending. Each repeats the names of its group
/// and consumer, which are copied into two indexes, the log and the messages to the replicas.
inline uint64_t delivery_bytes(size_t entries, std::string_view group, std::string_view consumer) {
  constexpr uint64_t kCopies = 8;
  return kCopies * entries * (group.size() + consumer.size());
}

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

  /// Returns whether a trim with the ACKED option goes on to the entry `next`, when it has removed
  /// `removed` of the stream's `size` entries.
  bool reaches(const StreamId& next, size_t removed, size_t size) const {
    return (limit == 0 || removed < limit) &&
           (by == By::kLength ? size - removed > length : by == By::kId && next < id);
  }
};

/// The arguments of XSETID.
struct StreamSetIdArgs {
  StreamId last_id;
  int64_t entries_added = -1;  // -1 keeps the current value.
  StreamId max_deleted_id;     // 0-0 keeps the current value.
};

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

/// The arguments of the extended form of XPENDING. `consumer` points into the encoded request.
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

/// These convert options to and from request arguments. Decoding returns false for malformed input.
[[nodiscard]] std::string encode(const StreamTrim& trim);
[[nodiscard]] std::string encode(const StreamSetIdArgs& metadata);
[[nodiscard]] std::string encode(const StreamClaim& claim);
[[nodiscard]] std::string encode(const PendingRange& range);
[[nodiscard]] bool decode(std::string_view bytes, StreamTrim* trim);
[[nodiscard]] bool decode(std::string_view bytes, StreamSetIdArgs* metadata);
[[nodiscard]] bool decode(std::string_view bytes, StreamClaim* claim);
[[nodiscard]] bool decode(std::string_view bytes, PendingRange* range);

}  // namespace kindred::types
