#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/collection.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"

namespace kindred::types {

/// The subset of a large collection that one request needs. Given this subset and a summary of the
/// rest (`OmittedElements`), the request has the same result as on the full collection.
class CollectionSubset {
 public:
  /// The collection's expiry time must not have passed. The collection must outlive this object and
  /// must not change meanwhile.
  explicit CollectionSubset(const Collection& all) : all_(all) {}

  /// Selects the elements that the request needs. Returns false if it needs the full collection. At
  /// most one request may be added.
  [[nodiscard]] bool add(const Operation& operation);
  [[nodiscard]] bool add(const ElementRequest& request);

  /// Prefetches the index nodes that a write to the selected elements will modify.
  void prefetch() const;
  /// Returns the selected elements with the collection's version metadata and TTL markers. Values
  /// are shared, not copied.
  [[nodiscard]] State state() const;
  [[nodiscard]] OmittedElements omitted() const;

  // DataType::select() uses the following. A method that returns false has found that the request
  // needs the full collection.

  /// If a request needs more than 1/kPartMax of the elements, a subset saves little, so the request
  /// runs on the full collection.
  static constexpr size_t kPartMax = 8;

  const Collection& source() const { return all_; }
  /// Selects an element that was found in an index of source().
  void add_element(const Sibling* element) { selected_.push_back(element); }
  /// Selects all versions of the element with this name.
  void add_name(std::string_view name);
  /// Selects the names in the request's arguments `first`, `first + stride`, and so on.
  [[nodiscard]] bool add_names(const ElementRequest& request, size_t first, size_t stride);
  [[nodiscard]] bool add_first_name(const ElementRequest& request);
  /// Selects up to `count` consecutive elements of the sorted index, starting at rank `first`.
  void add_ranks(size_t first, size_t count);
  /// Selects the first or the last `count` elements of the sorted index.
  [[nodiscard]] bool add_ends(int64_t count, bool from_last);
  [[nodiscard]] bool add_random(const ElementRequest& request);
  [[nodiscard]] bool add_page(const ElementRequest& request);

 private:
  /// Returns the selected elements without duplicates, oldest first.
  std::vector<const Sibling*> chosen() const;

  const Collection& all_;
  std::vector<const Sibling*> selected_;  // May have duplicates.
};

/// Answers a read of a large collection from its indexes, with the same result as answer_read().
/// Returns nullopt if the read needs the collection's full state.
/// If `flags` has kWantState (DGET), `query` must be a kFind or kCount request. The returned
/// state then holds all versions of the named elements, plus the newest element so that the caller
/// can tell the type. `is_answered` is set, and `integer` is the total number of elements.
[[nodiscard]] std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                                     std::string_view query, uint64_t now_ms);

}  // namespace kindred::types
