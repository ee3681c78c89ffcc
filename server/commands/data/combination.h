#pragma once

#include <cstdint>
#include <map>
#include <memory_resource>
#include <span>
#include <string_view>
#include "replication/types/items.h"

namespace kindred::commands {

enum class SetOperation : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kMin, kMax, kCount };

/// The union, intersection or difference of the sets and sorted sets that have been added so far.
/// It owns its members. Any thread may use it, one at a time.
class Combination {
 public:
  /// The memory that a member needs in addition to its name.
  static constexpr size_t kMemberBytes = 64;

  struct Input {
    types::ItemReader items;
    bool has_scores = false;  // Without scores, each member has the score 1.
    /// The key's weight, once for each time that the command repeats the key. Must not be empty.
    std::span<const double> weights;
  };

  Combination(SetOperation operation, Aggregate aggregate)
      : operation_(operation), aggregate_(aggregate) {}

  size_t size() const { return members_.size(); }
  size_t memory_bytes() const { return memory_bytes_; }

  /// Adds a key whose items are its members, each followed by its score if it has one. Gives up,
  /// leaving an incomplete result, once memory_bytes() exceeds `bytes_max`.
  void add(Input input, size_t bytes_max);
  /// Returns the current members as items, in the order that add_probed() expects.
  Value probed_names() const;
  /// Adds a key to an intersection or difference, given the value of each of probed_names().
  void add_probed(Input input);

  /// Returns the members as reply items. A small result has the order of a set in Redis.
  Value names() const;
  /// Returns the members and their scores, ordered by score. A stored score is never -0.
  Value scored_members(bool for_storage) const;
  /// Frees the members, and starts a new combination.
  void clear();

 private:
  struct Member {
    double score = 0;
    uint32_t position = 0;  // The number of members that were inserted earlier.
    bool is_in_input = false;
  };

  double score_in(const Input& input, std::string_view stored) const;
  void insert(std::string_view name, double score, std::span<const double> weights);
  void accumulate(Member* member, double score, std::span<const double> weights) const;
  void finish_input();

  SetOperation operation_;
  Aggregate aggregate_;
  bool is_first_input_ = true;
  size_t memory_bytes_ = 0;
  std::pmr::monotonic_buffer_resource arena_;
  std::pmr::map<std::string_view, Member> members_{&arena_};
};

}  // namespace kindred::commands
