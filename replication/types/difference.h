#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/collection.h"

// Merges large collections at a cost proportional to their difference, by range-based set
// reconciliation (Meyer 2023). Timestamp ranges are compared by checksums of their dots, and are
// split if those differ. See docs/design/large-collections.md.

namespace kindred {

/// Returns the siblings removed and added between `before` and `after`. The `added` pointers refer
/// into `after`. Gives up and returns nullopt on finding that more than `count_max` differ.
[[nodiscard]] std::optional<Collection::Joined> difference(const Collection& before,
                                                           const Collection& after,
                                                           size_t count_max = SIZE_MAX);
/// Merges `other` into a collection of the same type, with the same result as merge().
void merge_into(Collection* into, const Collection& other);
/// Merges a state or delta into a collection. Requires `into->takes(other)`.
void merge_into(Collection* into, const State& other);

/// The size limits of one reconciliation page. The two nodes may use different limits.
struct DifferenceLimits {
  size_t ranges_max = 256;
  size_t elements_max = 2048;            // The number of elements listed or removed.
  size_t bytes_max = size_t{128} << 10;  // The total size of values. The last may exceed it.
  /// If the requester has more elements in a range, it compares checksums before asking for a list.
  size_t listed_max = 8;
  size_t parts = 8;  // The number of subranges that a differing range is split into, at least 2.
};

/// An inclusive range of timestamps.
struct StampRange {
  Stamp first = 0;
  Stamp last = ~Stamp{0};
};

/// The reply to a query from a `DifferenceWalk`.
struct DifferencePage {
  std::string verdicts;  // One result byte per range, for a prefix of the queried ranges.
  /// The version metadata and the siblings of the listed ranges. Values that the requester has
  /// already seen are omitted.
  State listed;
};

/// Answers a query from a requester whose context is `known`. Returns nullopt if it is malformed.
[[nodiscard]] std::optional<DifferencePage> answer_difference(const Collection& all,
                                                              const CausalContext& known,
                                                              std::string_view question,
                                                              const DifferenceLimits& limits);

/// Merges a snapshot of a collection with another node's snapshot, one page at a time.
class DifferenceWalk {
 public:
  DifferenceWalk(const Collection& own, const DifferenceLimits& limits);

  const Collection& own() const { return own_; }
  /// Returns the next query to send. It does not change until take() is called.
  [[nodiscard]] std::string question() const;
  /// Merges a reply page. All pages must come from the same snapshot. Returns false if the page is
  /// malformed, after which this object must be discarded.
  [[nodiscard]] bool take(const DifferencePage& page);
  bool is_done() const { return open_.empty(); }
  /// Returns the merged collection. Requires is_done().
  const Collection& merged() const { return merged_; }

 private:
  const Collection own_;
  const DifferenceLimits limits_;
  Collection merged_;            // Its context is updated only after the last page.
  std::deque<StampRange> open_;  // The ranges left to compare, in ascending order.
};

}  // namespace kindred
