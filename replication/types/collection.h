#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/types/ranked_elements.h"

namespace kindred {

/// In the order of their dots.
struct DotOrder {
  static constexpr bool kIsPrimary = true;
  static uint64_t key(const Sibling& element) { return element.dot.stamp; }
  static bool stands_before(const Sibling& a, const Sibling& b) { return a.dot < b.dot; }
};

/// In the order of walk_place(), those of one name side by side, the newest first.
struct NameOrder {
  static constexpr bool kIsPrimary = false;
  static uint64_t key(const Sibling& element);
  static bool stands_before(const Sibling& a, const Sibling& b);
};

/// As the type has them: members by score, a list's elements by place, a stream's entries by id.
struct TypeOrder {
  static constexpr bool kIsPrimary = false;
  uint8_t type = kTypeString;
  uint64_t key(const Sibling& element) const;
  bool stands_before(const Sibling& a, const Sibling& b) const;
};

/// A key of many elements, as a node has it in memory: what a State says, where an element is found
/// and changed in a time that hardly grows with their number (docs/design/large-collections.md).
/// A copy is a snapshot: it takes O(1), and another thread may read and change it.
class Collection {
 public:
  /// Whether a state can be one: elements of one type, `elements_min` at least.
  [[nodiscard]] static bool suits(const State& state, size_t elements_min);
  [[nodiscard]] static bool suits(uint8_t type);
  /// Of a state that suits.
  explicit Collection(const State& state);
  /// One that was never written, for a type that suits.
  explicit Collection(uint8_t type) : type_(type), by_place_(TypeOrder{type}) {}

  uint8_t type() const { return type_; }
  /// Context and floor, without siblings.
  const State& head() const { return head_; }
  /// All siblings: elements, and ends.
  size_t size() const { return by_dot_.size(); }
  /// What the elements' values take.
  uint64_t value_bytes() const { return value_bytes_; }
  /// About what all of it takes in memory.
  size_t memory_bytes() const { return size() * kBytesAnElement + value_bytes_; }
  /// The same as of the state.
  [[nodiscard]] Digest digest() const;
  [[nodiscard]] Dot highest_dot() const;
  /// All of it as a state.
  [[nodiscard]] State full_state() const;
  /// The head, the ends, the oldest element and the few newest. That tells the key's type, and
  /// until when it lives. It is never stored, or merged: the other elements would count as removed.
  [[nodiscard]] State outline() const;
  static constexpr size_t kOutlinedElements = 16;
  /// The ends alone, as siblings.
  const std::vector<const Sibling*>& ends() const { return ends_; }
  /// Whether an end has come: then there may be dead elements among the others.
  bool has_ended(uint64_t now_ms) const;
  /// Whether all elements have died with it.
  bool is_over(uint64_t now_ms) const;

  /// What a change of it carries: see join().
  [[nodiscard]] static bool is_change(const State& state) { return state.context.vector().empty(); }
  /// Whether it is still one after a merge with that state, or change.
  [[nodiscard]] bool takes(const State& state) const;
  /// Whether a merge with that state leaves nothing of it but the head, as after DEL or SET. It may
  /// say no where only a look at each element would tell.
  [[nodiscard]] bool is_replaced_by(const State& state) const;
  /// What became of its siblings.
  struct Joined {
    std::vector<Dot> removed;
    std::vector<const Sibling*> added;  // by dot; good until the next change
  };
  /// What merge() makes of the state and a change, which knows of single dots alone: of its own
  /// siblings, and of what is gone.
  Joined join(const State& change);
  /// From now on it knows all of the actor's events up to that stamp.
  void raise(ActorId actor, Stamp stamp) { head_.context.raise(actor, stamp); }

  // What merges are made of.

  /// Null where it has none of that dot. Good until that is removed.
  const Sibling* find(const Dot& dot) const;
  /// Whether a merge would take in a sibling of that dot.
  bool is_news(const Dot& dot) const { return !head_.context.covers(dot) && !(dot < head_.floor); }
  /// It is of this type, or an end, and not there. The head stays as it is.
  const Sibling* add(const Sibling& sibling);
  /// One that find() gave.
  void remove(const Sibling* sibling);
  void prefetch(const State& change) const;
  /// Takes in another's context and floor. Adds the dots of what goes with that to `removed`, which
  /// may be null.
  void join_head(const State& other, std::vector<Dot>* removed = nullptr);
  /// kindred::prune(). Looks at every element.
  bool prune(std::span<const ActorId> in_use);

  // How a client sees it. Only as long as no end has come.

  /// How many elements show: of a stream the entries.
  size_t count() const {
    const bool has_names = type_ != kTypeList && type_ != kTypeStream;
    return (has_names ? by_name_.size() : by_place_.size()) - hidden_;
  }
  /// Whether all elements show, so that their ranks are those that clients know.
  bool is_plain() const { return hidden_ == 0; }
  /// Elements of all types but lists.
  const RankedElements<NameOrder>& by_name() const { return by_name_; }
  /// Members of a sorted set by score, a list's elements in their order, a stream's entries by id.
  const RankedElements<TypeOrder>& by_place() const { return by_place_; }
  /// Calls `visit(element)` for each version of the name, the newest first.
  template <typename Visit>
  void visit_versions(std::string_view name, Visit visit) const;
  /// In the order of their dots.
  const RankedElements<DotOrder>& by_dot() const { return by_dot_; }

 private:
  /// A sibling, and its places in the orders.
  static constexpr size_t kBytesAnElement = 144;

  bool is_list() const { return type_ == kTypeList; }
  bool has_place(const Sibling& element) const;
  /// Whether another version of it stands beside it.
  bool has_other(const Sibling& element) const;

  State head_;
  uint8_t type_ = kTypeString;
  uint64_t value_bytes_ = 0;
  size_t hidden_ = 0;  // elements beside a newer one of their name, or in their place
  std::vector<const Sibling*> ends_;
  RankedElements<DotOrder> by_dot_;  // holds the siblings
  RankedElements<NameOrder> by_name_;
  RankedElements<TypeOrder> by_place_;
};

/// Ascending, each once.
[[nodiscard]] std::vector<Dot> all_dots(const std::vector<Dot>& ascending, std::vector<Dot> more);

/// What a change of a large collection carries to the other copies: what became of the siblings
/// that were read (their dots, ascending) by a write of that dot, `after` which they are as it
/// says.
[[nodiscard]] State change_of(const std::vector<Dot>& read, const State& after, const Dot& dot);

}  // namespace kindred

#include "replication/types/elements.h"

namespace kindred {

template <typename Visit>
void Collection::visit_versions(std::string_view name, Visit visit) const {
  by_name_.visit_key(walk_place(name), [&](const Sibling& element) {
    if (element_of(element).name == name) {
      visit(element);
    }
  });
}

}  // namespace kindred
