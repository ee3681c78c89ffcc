#pragma once

#include <vector>

#include "replication/types/collection.h"

namespace kindred {

/// A snapshot of a large collection with what a batch of leaderless writes has done to it so far.
/// Each action finds its Excerpt here, whatever came before it. New elements have made-up dots
/// above all others.
class Overlay {
 public:
  explicit Overlay(const Collection& all)
      : all_(all), last_read_(all.head().highest_stamp()), last_made_up_(last_read_) {}

  const Collection& collection() const { return all_; }
  /// An action has made `after` of the part `before`. Siblings without a dot are new.
  void apply(const Siblings& before, const Siblings& after);

  /// What every Excerpt has and what is new, as a Workspace has them: what is new has no dot.
  [[nodiscard]] Siblings changed() const;
  /// The same with all other elements.
  [[nodiscard]] Siblings all() const;
  /// What is gone of the snapshot.
  const std::vector<Dot>& removed() const { return removed_; }

 private:
  void append_from(size_t rank, Siblings* siblings) const;

  Collection all_;
  const Stamp last_read_;
  Stamp last_made_up_;
  std::vector<Dot> removed_;
};

}  // namespace kindred
