#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/collections/named_elements.h"

namespace kindred::types {

/// Encodes a score as an element value: a little-endian double.
[[nodiscard]] std::string score_bytes(double score);
/// Decodes a score. Returns 0 if the value is too short or NaN.
[[nodiscard]] double score_of(std::string_view value);
[[nodiscard]] bool is_score(std::string_view value);

/// Returns the key of a member in a sorted set's secondary index, which sorts by score and
/// then by name.
[[nodiscard]] std::string score_key(double score, std::string_view name = {});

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

/// The options of ZADD.
namespace score_flag {
inline constexpr uint64_t kIfAbsent = 1;       // NX
inline constexpr uint64_t kIfPresent = 2;      // XX
inline constexpr uint64_t kIfGreater = 4;      // GT
inline constexpr uint64_t kIfLess = 8;         // LT
inline constexpr uint64_t kCountChanged = 16;  // CH
inline constexpr uint64_t kIncrement = 32;     // INCR, which returns the new score.
}  // namespace score_flag

struct ScoredMember {
  std::string_view name;
  double score = 0;
};

/// Typed access to a sorted set. The value of each element is its score_bytes(). The methods follow
/// the rules of Key.
class SortedSet : public NamedElements {
 public:
  explicit SortedSet(Key& key) : NamedElements(key, kTypeSortedSet) {}

  struct Rank {
    size_t rank = 0;
    double score = 0;
  };
  std::optional<Rank> rank(std::string_view name, bool is_reversed);
  /// Visits the members that the range selects, in the range's direction.
  void visit_range(const SortedRange& range, ElementVisitor visit);
  size_t count_range(const SortedRange& range);
  /// Like visit_range(), but also removes the members. Returns their number.
  size_t take_range(const SortedRange& range, ElementVisitor visit);

  struct Added {
    size_t added = 0;
    size_t changed = 0;          // This includes the added members.
    std::optional<double> last;  // The score of the last member that met the conditions.
    bool is_written = false;
    bool is_nan = false;  // An increment gave NaN, and nothing was written.
  };
  /// Executes ZADD or ZINCRBY with these score_flag bits.
  Added add(std::span<const ScoredMember> members, uint64_t flags);
};

}  // namespace kindred::types
