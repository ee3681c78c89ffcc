#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/element_request.h"

namespace kindred::types {

class Collection;

/// Encodes a score as an element value: a little-endian double.
[[nodiscard]] std::string score_bytes(double score);
/// Decodes a score. Returns 0 if the value is too short or NaN.
[[nodiscard]] double score_of(std::string_view value);
[[nodiscard]] bool is_score(std::string_view value);

/// Returns the key of a member in a large sorted set's secondary index, which sorts by score and
/// then by name.
[[nodiscard]] std::string score_key(double score, std::string_view name = {});

/// Returns the score of a member of a large sorted set. It may throw pages::PageFault.
[[nodiscard]] std::optional<double> find_score(const Collection& all, std::string_view name);

/// A range of sorted set members, selected by rank, by score or lexicographically.
struct SortedRange {
  enum class By : uint8_t { kRank, kScore, kName };
  /// One bound of a lexicographic range, as in ZRANGEBYLEX.
  struct NameBound {
    std::string_view name;
    bool is_open = false;     // Whether the bound is exclusive.
    bool is_lowest = false;   // The bound "-", which is below all names.
    bool is_highest = false;  // The bound "+", which is above all names.
  };
  By by = By::kRank;
  bool is_reversed = false;  // Whether results and ranks start from the highest member.
  int64_t first = 0;         // The bounds for kRank. Negative ranks count from the end.
  int64_t last = -1;
  double low = 0;  // The bounds for kScore.
  double high = 0;
  bool is_low_open = false;
  bool is_high_open = false;
  NameBound from;  // The bounds for kName.
  NameBound to;
  int64_t skipped = 0;  // The LIMIT offset. A negative offset selects nothing.
  int64_t count = -1;   // The LIMIT count. A negative count means no limit.
};

/// These convert a range to and from a request argument. Decoding returns false for malformed
/// input. The decoded names point into `bytes`.
[[nodiscard]] std::string encode_range(const SortedRange& range);
[[nodiscard]] bool decode_range(std::string_view bytes, SortedRange* range);

/// Returns whether a member lies within the range's bounds. A range by rank accepts every member.
[[nodiscard]] bool is_in_range(const SortedRange& range, const Element& element);

/// Returns all live members, sorted by score and then by name.
[[nodiscard]] std::vector<Element> sorted_members(const State& state, uint64_t now_ms);
/// Returns the members of `sorted` that the range selects, in the range's direction.
[[nodiscard]] std::vector<Element> members_in(const SortedRange& range,
                                              std::vector<Element> sorted);

/// The options of ZADD, stored in the `cursor` field of a kAddScored request.
namespace score_flag {
inline constexpr uint64_t kIfAbsent = 1;       // NX
inline constexpr uint64_t kIfPresent = 2;      // XX
inline constexpr uint64_t kIfGreater = 4;      // GT
inline constexpr uint64_t kIfLess = 8;         // LT
inline constexpr uint64_t kCountChanged = 16;  // CH
inline constexpr uint64_t kIncrement = 32;     // INCR, which returns the new score.
/// Rewrites members even if their score is unchanged. This is set for a ZADD without a quorum. An
/// unreachable replica may have removed the member, and only a newly written version survives the
/// later merge with that replica.
inline constexpr uint64_t kUnchangedToo = 64;
}  // namespace score_flag

/// Executes ZADD or ZINCRBY. The arguments are score-member pairs.
[[nodiscard]] Outcome add_scored(const ElementRequest& request, State* state, uint64_t now_ms);

}  // namespace kindred::types
