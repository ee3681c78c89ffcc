#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/types/collections/elements.h"
#include "replication/types/collections/ranked_elements.h"
#include "replication/types/data_type.h"

namespace kindred::types {

/// Orders elements by dot (their unique write id), oldest first.
struct DotOrder {
  static constexpr bool kIsPrimary = true;
  static uint64_t key(const Sibling& element) { return element.dot.stamp; }
  static bool sorts_before(const Sibling& a, const Sibling& b) { return a.dot < b.dot; }
};

/// Orders elements by the hash of their name. Versions of one name are adjacent, newest first.
struct NameOrder {
  static constexpr bool kIsPrimary = false;
  static uint64_t key(const Sibling& element);
  static bool sorts_before(const Sibling& a, const Sibling& b);
};

/// Orders sorted set members by score, list elements by position and stream entries by id.
struct TypeOrder {
  static constexpr bool kIsPrimary = false;
  const DataType* type = nullptr;
  uint64_t key(const Sibling& element) const { return type->position_key(element); }
  bool sorts_before(const Sibling& a, const Sibling& b) const { return type->sorts_before(a, b); }
};

/// The indexed in-memory form of a large hash, set, sorted set, list or stream. It holds the same
/// information as a State, but finds and updates an element in O(log N). Copying it takes O(1) and
/// gives an independent snapshot that another thread may use. See docs/design/large-collections.md.
class Collection {
 public:
  /// Returns whether a state holds at least `elements_min` elements of one collection type.
  [[nodiscard]] static bool should_index(const State& state, size_t elements_min);
  /// Builds a collection from a state, which must satisfy `should_index()`.
  explicit Collection(const State& state);
  /// Creates an empty collection of a supported type.
  explicit Collection(uint8_t type) : type_(&data_type(type)), by_position_(TypeOrder{type_}) {}

  uint8_t type() const { return type_->tag(); }
  /// Returns a State that has no elements, only the record of which writes are known (`context`)
  /// and the write id below which all versions are discarded (`floor`).
  const State& head() const { return head_; }
  /// Returns the number of stored versions, counting both elements and the markers that hold the
  /// key's TTL.
  size_t size() const { return by_dot_.size(); }
  /// Returns the total size of the elements' values.
  uint64_t value_bytes() const { return value_bytes_; }
  KeySize key_size() const {
    return {value_bytes_, static_cast<uint32_t>(size() - expiry_markers_.size()), type()};
  }
  /// Returns an estimate of the memory used.
  size_t memory_bytes() const { return size() * kBytesPerElement + value_bytes_; }
  /// Returns the hash by which replicas compare this key. It equals the digest of full_state().
  [[nodiscard]] Digest digest() const;
  [[nodiscard]] Dot highest_dot() const;
  /// Converts the entire collection to a State.
  [[nodiscard]] State full_state() const;
  /// Returns a summary with the version metadata, the TTL markers, the oldest element and the
  /// newest few. It is enough to determine the key's type and expiry time. Never store or merge it,
  /// because the omitted elements would count as deleted.
  [[nodiscard]] State summary() const;
  static constexpr size_t kSummaryElements = 16;
  /// Returns the TTL markers: special entries, stored alongside the elements, that hold the key's
  /// expiry time.
  const std::vector<const Sibling*>& expiry_markers() const { return expiry_markers_; }
  ExpiryTimes expiry_times() const;
  /// Returns whether a TTL has elapsed, in which case some elements may be expired.
  bool has_passed_expiry(uint64_t now_ms) const;
  /// Returns whether all elements have expired.
  bool is_fully_expired(uint64_t now_ms) const;

  /// Returns whether `state` is a delta, which describes only added and removed elements, instead
  /// of a key's full state.
  [[nodiscard]] static bool is_change(const State& state) { return state.context.vector().empty(); }
  /// Returns whether merging this state or delta would leave a collection of a single type.
  [[nodiscard]] bool can_merge(const State& state) const;
  /// Returns true if merging `state` is certain to remove all elements, as after DEL or SET. This
  /// is a quick check that does not examine each element, so it can return false even though all
  /// would be removed.
  [[nodiscard]] bool is_replaced_by(const State& state) const;
  /// The element versions that a merge removed and added.
  struct Joined {
    std::vector<Dot> removed;
    /// Sorted by write id (dot). The pointers are valid until the collection changes.
    std::vector<const Sibling*> added;
  };
  /// Applies a delta, with the same result as merge() on the full state. A delta holds the elements
  /// to add, and its context lists the dots (write ids) of both the added and the removed elements.
  Joined join(const State& change);
  /// Records that all writes by `actor` up to the timestamp `stamp` have been seen.
  void raise(ActorId actor, Stamp stamp) { head_.context.raise(actor, stamp); }

  // The following are building blocks for merges.

  /// Returns the element version with this dot (write id), or null. The pointer is valid until that
  /// version is removed.
  const Sibling* find(const Dot& dot) const;
  /// Returns whether the write with this id is new to the collection. A merge ignores writes that
  /// were already seen or are older than the floor, the cutoff below which versions are discarded.
  bool is_unseen(const Dot& dot) const {
    return !head_.context.covers(dot) && !(dot < head_.floor);
  }
  /// Inserts an element of the collection's type, or a TTL marker. The caller must separately
  /// record the write as seen, with join_head().
  const Sibling* add(const Sibling& sibling);
  /// Removes an element version that find() returned.
  void remove(const Sibling* sibling);
  void prefetch(const State& change) const;
  /// Merges the version metadata of `other`: its record of known writes, and its floor (the write
  /// id below which all versions are discarded). Elements below the new floor are removed, and
  /// their ids are appended to `removed` unless it is null.
  void join_head(const State& other, std::vector<Dot>* removed = nullptr);
  /// Removes the entries of obsolete writers (actors) from the version vector, like
  /// kindred::prune(). It visits every element.
  bool prune(std::span<const ActorId> in_use);

  // The following methods describe the collection as clients see it. They do not filter out expired
  // elements, so use them only while has_passed_expiry() is false.

  /// Returns the number of visible elements. For a stream, only entries count.
  size_t count() const {
    return (type_->traits().is_ordered ? by_position_.size() : by_name_.size()) - hidden_;
  }
  /// Returns whether no element is hidden by a concurrent version, so that ranks in the indexes
  /// match those that clients see.
  bool has_no_hidden_versions() const { return hidden_ == 0; }
  /// Returns the index by name, which is empty for a list.
  const RankedElements<NameOrder>& by_name() const { return by_name_; }
  /// Returns the index by score (sorted sets), position (lists) or entry id (streams).
  const RankedElements<TypeOrder>& by_position() const { return by_position_; }
  /// Returns up to `count` consecutive elements of by_position(), starting at rank `first`.
  std::vector<const Sibling*> elements_at(size_t first, size_t count) const;
  /// Calls `visit(element)` for each version of the name, the newest first.
  template <typename Visit>
  void visit_versions(std::string_view name, Visit visit) const;
  /// Returns the index of all stored versions, ordered by dot (write id).
  const RankedElements<DotOrder>& by_dot() const { return by_dot_; }

 private:
  /// The approximate memory overhead of one element, including its index entries.
  static constexpr size_t kBytesPerElement = 144;

  bool has_names() const { return type_->traits().has_names; }

  State head_;
  const DataType* type_ = nullptr;
  uint64_t value_bytes_ = 0;
  size_t hidden_ = 0;  // The number of elements hidden by a newer concurrent version.
  std::vector<const Sibling*> expiry_markers_;
  RankedElements<DotOrder> by_dot_;  // This index owns the elements. The others point to them.
  RankedElements<NameOrder> by_name_;
  RankedElements<TypeOrder> by_position_;
};

/// Returns the sorted union of two lists of dots.
[[nodiscard]] std::vector<Dot> all_dots(const std::vector<Dot>& ascending, std::vector<Dot> more);

/// Builds the delta that replicates a write to a large collection. `read` lists the sorted dots
/// (write ids) of the elements that were loaded for the command. `after` is that subset of the
/// collection after the command has modified it, and `dot` is the id of the new write.
[[nodiscard]] State change_of(const std::vector<Dot>& read, const State& after, const Dot& dot);

template <typename Visit>
void Collection::visit_versions(std::string_view name, Visit visit) const {
  by_name_.visit_key(scan_hash(name), [&](const Sibling& element) {
    if (type_->decode(element).name == name) {
      visit(element);
    }
  });
}

}  // namespace kindred::types
