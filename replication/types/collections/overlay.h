#pragma once

#include <vector>

#include "replication/types/collections/collection.h"

namespace kindred::types {

/// A working copy of a large collection for a batch of writes that run without a partition leader.
/// It lets each write see the earlier ones. The indexes need a dot (write id) for every element,
/// but the real ids are assigned only after the batch. New elements therefore get temporary ids
/// above all existing ones.
class Overlay {
 public:
  explicit Overlay(const Collection& all)
      : all_(all), last_read_(all.head().highest_stamp()), last_temporary_(last_read_) {}

  const Collection& collection() const { return all_; }
  /// Applies a write that changed a subset of the elements from `before` to `after`. Elements of
  /// `after` that have no dot (write id) are new.
  void apply(const Siblings& before, const Siblings& after);

  /// Returns the entries that hold the key's TTL, and the elements that were added. The temporary
  /// write ids of new entries are reset to zero, so that the caller can assign real ones.
  [[nodiscard]] Siblings changed() const;
  /// Returns the entire collection. The temporary write ids of new entries are reset to zero, so
  /// that the caller can assign real ones.
  [[nodiscard]] Siblings all() const;
  /// Returns the original elements that have been removed.
  const std::vector<Sibling>& removed() const { return removed_; }

 private:
  Siblings without_temporary_dots(Siblings sorted) const;

  Collection all_;
  const Stamp last_read_;
  Stamp last_temporary_;
  std::vector<Sibling> removed_;
};

}  // namespace kindred::types
