#pragma once

#include <cstddef>
#include <functional>

#include "replication/types/collections/collection.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/integers.h"

namespace kindred::types {

/// A range of a collection's primary index as clients see it, without the versions that a newer
/// concurrent version hides. It suits types whose elements all have different primary keys. The
/// methods may throw pages::PageFault, and the collection must outlive this object.
class VisibleElements {
 public:
  using Visitor = pages::ElementTree::Visitor;

  explicit VisibleElements(const Collection& all)
      : VisibleElements(all, {0, all.primary().size()}) {}
  /// `ranks` refers to Collection::primary(), and must not separate the versions of an element.
  VisibleElements(const Collection& all, IndexRange ranks) : all_(all), ranks_(ranks) {}

  bool empty() const { return ranks_.count == 0; }
  /// Counts the elements. This scans the range only if the collection has hidden versions.
  [[nodiscard]] size_t count() const;
  /// Returns up to `wanted` elements from the start of the range, or from its end.
  [[nodiscard]] VisibleElements take(size_t wanted, bool from_end = false) const;

  void visit(const Visitor& visitor, bool from_end = false) const;
  /// Selects the elements together with their hidden versions.
  void add_to(CollectionSubset* subset) const {
    subset->add_ranks(all_.primary(), ranks_.first, ranks_.count);
  }

 private:
  /// Like visit(), but includes the hidden versions, and reports which version starts an element.
  void visit_versions(const std::function<bool(const Sibling&, bool starts)>& visitor,
                      bool from_end) const;

  const Collection& all_;
  IndexRange ranks_;
};

}  // namespace kindred::types
