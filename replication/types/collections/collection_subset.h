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

  /// Returns the selected elements with the collection's version metadata and TTL markers. Values
  /// are shared, not copied.
  [[nodiscard]] State state() const;
  [[nodiscard]] OmittedElements omitted() const;

  // A Select uses the following. A method that returns false has found that the request
  // needs the full collection.

  const Collection& source() const { return all_; }
  /// Selects an element that was found in an index of source(), with all its versions.
  void add_element(const Sibling& element);
  /// Selects all versions of the element with this name.
  void add_name(std::string_view name);
  /// These select all versions of several elements, and return true.
  bool add_names(std::span<const std::string_view> names);
  bool add_names_of(std::span<const Element> elements);
  /// Selects up to `count` consecutive elements of one of source()'s indexes, starting at rank
  /// `first`, together with their hidden versions.
  void add_ranks(const pages::ElementTree& index, size_t first, size_t count);
  [[nodiscard]] bool add_random(int64_t count, uint64_t seed);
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

/// Returns a random one of the elements that clients see. There must be one, and it must have a
/// name.
[[nodiscard]] Sibling random_element(const Collection& all, uint64_t now_ms,
                                     uint64_t* random_state);

}  // namespace kindred::types
