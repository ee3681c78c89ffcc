#pragma once

#include <vector>

#include "replication/types/collection.h"

namespace kindred {

/// A snapshot of a large collection plus the changes that a batch of leaderless writes has made so
/// far, so that each write sees the earlier ones. New elements get provisional dots above all
/// others.
class Overlay {
 public:
  explicit Overlay(const Collection& all)
      : all_(all), last_read_(all.head().highest_stamp()), last_made_up_(last_read_) {}

  const Collection& collection() const { return all_; }
  /// Records that a write changed the subset `before` into `after`. Siblings without a dot are new.
  void apply(const Siblings& before, const Siblings& after);

  /// Returns the TTL markers and the new elements, without their provisional dots.
  [[nodiscard]] Siblings changed() const;
  /// Returns all siblings, with the provisional dots cleared.
  [[nodiscard]] Siblings all() const;
  /// Returns the dots of the siblings that were removed from the snapshot.
  const std::vector<Dot>& removed() const { return removed_; }

 private:
  void append_from(size_t rank, Siblings* siblings) const;

  Collection all_;
  const Stamp last_read_;
  Stamp last_made_up_;
  std::vector<Dot> removed_;
};

}  // namespace kindred
