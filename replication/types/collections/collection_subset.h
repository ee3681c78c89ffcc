#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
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
  /// must not change meanwhile. Hash fields that expired by `now_ms` are not counted.
  explicit CollectionSubset(const Collection& all, uint64_t now_ms = kRetiredFieldMs)
      : all_(all), now_ms_(now_ms) {}

  /// Selects the elements that the request needs. Returns false if it needs the full collection. At
  /// most one request may be added.
  [[nodiscard]] bool add(const Operation& operation);
  [[nodiscard]] bool add(const ElementRequest& request);

  /// Returns the selected elements with the collection's version metadata and TTL markers. Values
  /// are shared, not copied.
  [[nodiscard]] State state() const;
  [[nodiscard]] OmittedElements omitted() const;

  // DataType::select() uses the following. A method that returns false has found that the request
  // needs the full collection.

  const Collection& source() const { return all_; }
  /// Selects an element that was found in an index of source(), with all its versions.
  void add_element(const Sibling& element);
  /// Selects all versions of the element with this name.
  void add_name(std::string_view name);
  /// Selects the names in the request's arguments `first`, `first + stride`, and so on.
  [[nodiscard]] bool add_names(const ElementRequest& request, size_t first, size_t stride);
  [[nodiscard]] bool add_first_name(const ElementRequest& request);
  /// Selects up to `count` consecutive elements of one of source()'s indexes, starting at rank
  /// `first`, together with their hidden versions.
  void add_ranks(const pages::ElementTree& index, size_t first, size_t count);
  [[nodiscard]] bool add_random(const ElementRequest& request);
  [[nodiscard]] bool add_page(const ElementRequest& request);
  /// Selects the fields that a hash's FieldExpiryIndex lists at up to `count` consecutive ranks.
  void add_expiring_fields(size_t first, size_t count);
  /// Selects all elements that clients see, if that is much cheaper than reading the collection.
  [[nodiscard]] bool add_all_alive();

 private:
  void add_field(std::string_view name);

  const Collection& all_;
  uint64_t now_ms_;
  std::map<Dot, Sibling> selected_;
  size_t counted_ = 0;  // The number of selected elements that clients see.
};

/// Answers a read of a large collection from its indexes, with the same result as answer_read().
/// Returns nullopt if the read needs the collection's full state.
/// If `flags` has kWantState (DGET), `query` must be a kFind or kCount request. The returned
/// state then holds all versions of the named elements, plus the newest element so that the caller
/// can tell the type. `is_answered` is set, and `integer` is the total number of elements.
[[nodiscard]] std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                                     std::string_view query, uint64_t now_ms);

}  // namespace kindred::types
