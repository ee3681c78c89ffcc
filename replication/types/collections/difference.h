#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/collections/collection.h"

// Merges two replicas of a large collection at a cost proportional to their difference, by
// range-based set reconciliation (Meyer 2023). Elements are grouped into ranges by primary key.
// The replicas compare a checksum of each range, and split the ranges that differ until they are
// small enough to send. See docs/design/types.md.

namespace kindred::types {

// All functions here read pages and may throw pages::PageFault.

/// The elements and TTL markers that were removed from and added to a collection, sorted by dot.
struct Difference {
  std::vector<Sibling> removed;
  std::vector<Sibling> added;
};
/// Compares two collections of one type. If they share most pages, as two snapshots of one stored
/// collection do, the cost depends only on the size of the difference.
[[nodiscard]] Difference difference(const Collection& before, const Collection& after);

/// Merges `other` into a collection of the same type, with the same result as merge().
void merge_into(Collection* into, const Collection& other);
/// Merges a state or delta into a collection. Requires `into->can_merge(other)`.
void merge_into(Collection* into, const State& other);

/// The size limits of one query or reply when two replicas compare a large collection. The two
/// nodes may use different limits.
struct DifferenceLimits {
  size_t ranges_max = 256;
  /// The maximum number of elements that one reply lists or causes to be removed.
  size_t elements_max = 2048;
  /// A reply is full once its element values total this many bytes.
  size_t bytes_max = size_t{128} << 10;
  /// If the requester has at most this many elements in a differing range, it asks the peer to list
  /// its elements. Larger ranges are split and compared by checksum again.
  size_t listed_max = 8;
  size_t parts = 8;  // The number of subranges that a differing range is split into, at least 2.
};

using pages::KeyInterval;

/// The reply to a query from a `DifferenceWalk`.
struct DifferencePage {
  /// One byte per queried range that says whether the range differs. If the reply is full, the last
  /// ranges have no entry. If the last range is listed only in part, the key at which the listing
  /// stopped follows.
  std::string verdicts;
  /// The collection's version metadata and TTL markers, and its elements in the ranges that the
  /// requester asked to have listed. The values of writes that the requester has already seen are
  /// omitted.
  State listed;
  bool has_gaps = false;  // These two are for DifferenceStep::kList; see DifferenceReply.
  std::string next_key = {};
};

/// Answers a query from DifferenceWalk::query() by comparing its range checksums with `all`.
/// `known` is the set of writes that the requester has seen. Returns nullopt if the query is
/// malformed.
[[nodiscard]] std::optional<DifferencePage> answer_difference(const Collection& all,
                                                              const CausalContext& known,
                                                              std::string_view query,
                                                              const DifferenceLimits& limits);

/// Merges a snapshot of a collection with another node's snapshot, one page at a time. The
/// object is cheap to copy, and must be discarded if a method throws.
class DifferenceWalk {
 public:
  DifferenceWalk(const Collection& own, const DifferenceLimits& limits);

  const Collection& own() const { return own_; }
  /// Returns the next query to send. It does not change until take() is called.
  [[nodiscard]] std::string query() const;
  /// Merges a reply page. All pages must come from the same snapshot. Returns false if the page is
  /// malformed, after which this object must be discarded.
  [[nodiscard]] bool take(const DifferencePage& page);
  bool is_done() const { return open_.empty(); }
  /// Returns the merged collection. Requires is_done().
  const Collection& merged() const { return merged_; }

 private:
  Collection own_;
  DifferenceLimits limits_;
  /// The result so far. The peer's writes are recorded as seen only after the last page.
  Collection merged_;
  std::deque<KeyInterval> open_;  // The ranges left to compare, in ascending order.
};

}  // namespace kindred::types
