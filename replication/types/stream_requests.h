#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/element_request.h"
#include "replication/types/stream.h"

namespace kindred {

/// Whether it is a request that only streams take.
[[nodiscard]] constexpr bool is_of_streams(ElementRequest::What what) {
  return (what >= ElementRequest::What::kEntries &&
          what <= ElementRequest::What::kPendingEntries) ||
         (what >= ElementRequest::What::kAddEntry && what <= ElementRequest::What::kClaimNext);
}

/// Why nothing was done, where the key is as it should be: the outcome's `integer`, which is not
/// below zero otherwise.
enum class StreamFlaw : int64_t {
  kNoKey = -1,
  kNoGroup = -2,
  kGroupExists = -3,
  kIdTooLow = -4,        // XADD
  kNoIdLeft = -5,        // XADD
  kBelowTopEntry = -6,   // XSETID
  kFewerThanThere = -7,  // XSETID: entries added
  kNoSequenceLeft = -8,  // XADD, of the time that was given
};

/// Bits of a request's cursor.
namespace stream_flag {
inline constexpr uint64_t kReversed = 1;       // kEntries
inline constexpr uint64_t kAnyId = 2;          // kAddEntry: by the time
inline constexpr uint64_t kAnySequence = 4;    // kAddEntry
inline constexpr uint64_t kOnlyIfPresent = 8;  // kAddEntry
inline constexpr uint64_t kMakesStream = 16;   // kCreateGroup
inline constexpr uint64_t kNotPending = 32;    // kReadGroup: NOACK
inline constexpr uint64_t kOfLastEntry = 64;   // kCreateGroup, kSetGroupId: $
inline constexpr uint64_t kFullGroups = 128;   // kStreamParts: with consumers and pending entries
}  // namespace stream_flag

/// What XADD and XTRIM take off.
struct StreamTrim {
  enum class By : uint8_t { kNothing, kLength, kId };
  By by = By::kNothing;
  bool is_about = false;  // ~: whole hundreds, or all
  uint64_t length = 0;
  StreamId id;
  uint64_t limit = 0;  // of ~; 0: none
};

/// XSETID.
struct StreamFiguresGiven {
  StreamId last_id;
  int64_t entries_added = -1;  // as it is
  StreamId max_deleted_id;     // 0-0: as it is
};

/// XCLAIM and XAUTOCLAIM.
struct StreamClaim {
  int64_t idle_min_ms = 0;
  std::optional<int64_t> idle_ms = {};       // XCLAIM: IDLE
  std::optional<int64_t> delivered_ms = {};  // XCLAIM: TIME
  std::optional<int64_t> deliveries = {};    // XCLAIM: RETRYCOUNT
  StreamId last_id;                          // XCLAIM
  bool is_forced = false;                    // XCLAIM
  bool tells_ids = false;                    // JUSTID
  StreamId from;                             // XAUTOCLAIM
  int64_t count = 0;                         // XAUTOCLAIM
};

/// XPENDING with a range. `consumer` borrows what it was decoded from.
struct PendingRange {
  StreamId from;
  StreamId to = kHighestStreamId;
  int64_t count = 0;
  int64_t idle_min_ms = 0;
  std::optional<std::string_view> consumer = {};
};

/// As a request's argument carries them. Decoding is false for anything malformed.
[[nodiscard]] std::string encode(const StreamTrim& trim);
[[nodiscard]] std::string encode(const StreamFiguresGiven& figures);
[[nodiscard]] std::string encode(const StreamClaim& claim);
[[nodiscard]] std::string encode(const PendingRange& range);
[[nodiscard]] bool decode(std::string_view bytes, StreamTrim* trim);
[[nodiscard]] bool decode(std::string_view bytes, StreamFiguresGiven* figures);
[[nodiscard]] bool decode(std::string_view bytes, StreamClaim* claim);
[[nodiscard]] bool decode(std::string_view bytes, PendingRange* range);

}  // namespace kindred
