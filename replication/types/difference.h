#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/collection.h"

// Merging large collections at the cost of what differs. Ranges of stamps are compared by the sums
// of their dots, and split where these differ (range-based set reconciliation: Meyer 2023).
// docs/design/large-collections.md. Pure.

namespace kindred {

/// What `after` lacks of `before`, and has beyond it. `added` is good as long as `after` has them.
/// Nothing where that is more than `count_max` siblings.
[[nodiscard]] std::optional<Collection::Joined> difference(const Collection& before,
                                                           const Collection& after,
                                                           size_t count_max = SIZE_MAX);
/// As merge() of their states. Both are of one type.
void merge_into(Collection* into, const Collection& other);
/// The same with a state that it takes().
void merge_into(Collection* into, const State& other);

/// Bounds of one page. The two sides need not agree on them.
struct DifferenceLimits {
  size_t ranges_max = 256;
  size_t elements_max = 2048;            // listed, or removed
  size_t bytes_max = size_t{128} << 10;  // of values; the last one may go over
  size_t listed_max = 8;                 // a range in which the asker has more is compared first
  size_t parts = 8;                      // of a range that differs; two at least
};

/// Both ends included.
struct StampRange {
  Stamp first = 0;
  Stamp last = ~Stamp{0};
};

/// The answer to a DifferenceWalk's question.
struct DifferencePage {
  std::string verdicts;  // a byte for each of the first ranges
  /// The head, and the siblings of the ranges that were to be listed. Those that the asker knows
  /// of have no value.
  State listed;
};

/// `known`: the asker's context. Nothing where the question is malformed.
[[nodiscard]] std::optional<DifferencePage> answer_difference(const Collection& all,
                                                              const CausalContext& known,
                                                              std::string_view question,
                                                              const DifferenceLimits& limits);

/// Merges a snapshot with one at another node, page by page.
class DifferenceWalk {
 public:
  DifferenceWalk(const Collection& own, const DifferenceLimits& limits);

  const Collection& own() const { return own_; }
  /// The same until take() is called.
  [[nodiscard]] std::string question() const;
  /// All pages must be of one snapshot. False where it is malformed; the walk is useless then.
  [[nodiscard]] bool take(const DifferencePage& page);
  bool is_done() const { return open_.empty(); }
  /// Once it is done.
  const Collection& merged() const { return merged_; }

 private:
  const Collection own_;
  const DifferenceLimits limits_;
  Collection merged_;            // has the head of own_ until the end
  std::deque<StampRange> open_;  // ascending
};

}  // namespace kindred
