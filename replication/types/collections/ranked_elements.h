#pragma once

#include <algorithm>
#include <atomic>
#include <boost/container/static_vector.hpp>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/types/collections/shared_element.h"

namespace kindred::types {

/// A counted B+ tree of elements. Insertion, removal and lookup by key or rank take O(log N).
///
/// Copying takes O(1), because nodes are shared and copied on write (path copying: Driscoll,
/// Sarnak, Sleator and Tarjan 1989). Each copy may be used by a different thread.
///
/// `Order` provides `uint64_t key(const Sibling&)`, a sort key that is cached in the tree, and
/// `bool sorts_before(const Sibling&, const Sibling&)` to break ties. If `Order::kIsPrimary` is
/// set, the elements must be SharedElements, and the tree owns references to them and keeps
/// checksums. Otherwise it does not own them.
template <typename Order>
class RankedElements {
 public:
  explicit RankedElements(Order order = Order()) : order_(order) {}

  size_t size() const { return root_.count; }

  /// Replaces the contents of the tree.
  void assign(const std::vector<const Sibling*>& elements) {
    std::vector<Entry> all;
    all.reserve(elements.size());
    for (const Sibling* element : elements) {
      all.push_back({order_.key(*element), element});
      hold(element);
    }
    const auto sorts_before = [this](const Entry& a, const Entry& b) { return precedes(a, b); };
    if (!std::is_sorted(all.begin(), all.end(), sorts_before)) {
      std::sort(all.begin(), all.end(), sorts_before);
    }
    std::vector<Subtree> level = grouped<Leaf>(std::move(all));
    while (level.size() > 1) {
      level = grouped<Branch>(std::move(level));
    }
    root_ = level.empty() ? Subtree() : std::move(level.front());
  }

  /// Inserts an element, which must not be in the tree.
  void insert(const Sibling* element) {
    hold(element);
    if (root_.node == nullptr) {
      root_.node = new Leaf;
    }
    Subtree upper = insert_into(root_, {order_.key(*element), element}, /*is_last=*/true);
    if (upper.node != nullptr) {
      root_ = std::move(grouped<Branch>(std::vector<Subtree>{root_, upper}).front());
    }
  }

  /// Removes an element, which must be in the tree.
  void erase(const Sibling* element) {
    const Entry entry{order_.key(*element), element};
    erase_from(root_, entry, sum_of(entry));
    while (size() > 0 && !root_.node->is_leaf && items<Branch>(root_).size() == 1) {
      root_ = Subtree(items<Branch>(root_).front());
    }
    if (size() == 0) {
      root_ = Subtree();
    }
    release(element);
  }

  /// Returns the element at `rank`, which must be below size().
  const Sibling* at(size_t rank) const {
    const Sibling* found = nullptr;
    visit(rank, [&found](const Sibling& element) {
      found = &element;
      return false;
    });
    KINDRED_ASSERT(found != nullptr, "A rank is below the size of the index.");
    return found;
  }

  /// Counts the leading elements for which `sorts_before(key, element)` is true. As with
  /// std::partition_point, the predicate must hold for a prefix only.
  template <typename SortsBefore>
  size_t count_before(SortsBefore sorts_before) const {
    const auto is_before = [&](const Entry& entry) {
      return sorts_before(entry.key, *entry.element);
    };
    if (size() == 0 || is_before(root_.last)) {
      return size();
    }
    size_t count = 0;
    const Subtree* tree = &root_;
    while (!tree->node->is_leaf) {
      const auto& children = items<Branch>(*tree);
      tree = &*std::partition_point(children.begin(), children.end(),
                                    [&](const Subtree& child) { return is_before(child.last); });
      for (const Subtree* before = children.data(); before != tree; ++before) {
        count += before->count;
      }
      prefetch_node(*tree);
    }
    const auto& entries = items<Leaf>(*tree);
    const auto found = std::partition_point(entries.begin(), entries.end(), is_before);
    return count + static_cast<size_t>(found - entries.begin());
  }

  /// Calls `visit(element)` for each element with this sort key.
  template <typename Visit>
  void visit_key(uint64_t key, Visit visit) const {
    if (size() > 0 && key <= root_.last.key) {
      visit_key_in(root_, key, visit);
    }
  }
  /// Prefetches the leaf that would contain this sort key.
  void prefetch(uint64_t key) const {
    for (const Subtree* tree = &root_; tree->count > Leaf::kItemsMax && key <= tree->last.key;) {
      tree = &*std::ranges::find_if(items<Branch>(*tree),
                                    [key](const Subtree& child) { return child.last.key >= key; });
      prefetch_node(*tree);
    }
  }
  /// Returns the last element, or null if the tree is empty.
  const Sibling* last() const { return root_.last.element; }

  /// Returns a checksum of the first `rank` elements: the sum of the hashes of their write ids.
  /// Requires `Order::kIsPrimary`.
  uint64_t sum_before(size_t rank) const {
    if (rank >= size()) {
      return root_.sum;
    }
    uint64_t sum = 0;
    const Subtree* tree = &root_;
    while (!tree->node->is_leaf) {
      for (tree = items<Branch>(*tree).data(); rank >= tree->count; ++tree) {
        rank -= tree->count;
        sum += tree->sum;
      }
    }
    for (size_t i = 0; i < rank; ++i) {
      sum += sum_of(items<Leaf>(*tree)[i]);
    }
    return sum;
  }

  /// Calls `visit(element)` for each element from `from_rank` on, until it returns false.
  template <typename Visit>
  void visit(size_t from_rank, Visit visit) const {
    if (from_rank < size()) {
      visit_in(root_, from_rank, visit);
    }
  }

 private:
  struct Entry {
    uint64_t key = 0;
    const Sibling* element = nullptr;
  };
  struct Node {
    explicit Node(bool leaf) : is_leaf(leaf) {}
    Node(const Node& other) : is_leaf(other.is_leaf) {}
    Node& operator=(const Node&) = delete;
    virtual ~Node() = default;

    friend void intrusive_ptr_add_ref(Node* node) {
      node->holders.fetch_add(1, std::memory_order_relaxed);
    }
    friend void intrusive_ptr_release(Node* node) {
      if (node->holders.fetch_sub(1, std::memory_order_acq_rel) == 1) {
        delete node;
      }
    }

    std::atomic<uint32_t> holders{0};
    const bool is_leaf;
  };
  /// A pointer to a tree node, with the last entry, element count and checksum of the subtree below
  /// it. Nodes are never empty between operations.
  struct Subtree {
    Entry last;
    size_t count = 0;
    uint64_t sum = 0;
    boost::intrusive_ptr<Node> node;
  };
  struct Leaf final : Node {
    static constexpr size_t kItemsMax = 48;
    Leaf() : Node(true) {}
    Leaf(const Leaf& other) : Node(other), items(other.items) {
      std::ranges::for_each(items, hold, &Entry::element);
    }
    Leaf& operator=(const Leaf&) = delete;
    ~Leaf() override { std::ranges::for_each(items, release, &Entry::element); }
    boost::container::static_vector<Entry, kItemsMax> items;
  };
  struct Branch final : Node {
    static constexpr size_t kItemsMax = 20;
    Branch() : Node(false) {}
    boost::container::static_vector<Subtree, kItemsMax> items;
  };

  static void hold(const Sibling* element) {
    if constexpr (Order::kIsPrimary) {
      SharedElement::hold(element);
    }
  }
  static void release(const Sibling* element) {
    if constexpr (Order::kIsPrimary) {
      SharedElement::release(element);
    }
  }
  static uint64_t sum_of(const Entry& entry) {
    return Order::kIsPrimary ? digest_of(entry.element->dot) : 0;
  }
  bool precedes(const Entry& a, const Entry& b) const {
    return a.key != b.key ? a.key < b.key
                          : a.element != b.element && order_.sorts_before(*a.element, *b.element);
  }
  /// Prefetches a node, so that a binary search does not miss the cache on every probe.
  static void prefetch_node(const Subtree& tree) {
    constexpr size_t kLineBytes = 64;
    for (size_t at = 0; at < std::min(sizeof(Leaf), sizeof(Branch)); at += kLineBytes) {
      __builtin_prefetch(reinterpret_cast<const char*>(tree.node.get()) + at);
    }
    asm volatile("");  // Keeps GCC from removing calls to functions that only prefetch.
  }

  template <typename Kind>
  static const auto& items(const Subtree& tree) {
    return static_cast<const Kind&>(*tree.node).items;
  }
  /// Returns a node's items for modification, after copying the node if another tree shares it.
  template <typename Kind>
  static auto& own_items(Subtree& tree) {
    if (tree.node->holders.load(std::memory_order_acquire) > 1) {
      tree.node = new Kind(static_cast<const Kind&>(*tree.node));
    }
    return static_cast<Kind&>(*tree.node).items;
  }
  static Entry last_in(const Subtree& tree) {
    return tree.node->is_leaf ? items<Leaf>(tree).back() : items<Branch>(tree).back().last;
  }

  static void append(Subtree& leaf, const Entry& entry) {
    leaf.last = entry;
    leaf.count += 1;
    leaf.sum += sum_of(entry);
    own_items<Leaf>(leaf).push_back(entry);
  }
  static void append(Subtree& branch, Subtree& child) {
    branch.last = child.last;
    branch.count += child.count;
    branch.sum += child.sum;
    own_items<Branch>(branch).push_back(std::move(child));
  }

  /// Packs the items into new nodes, leaving some free space in each.
  template <typename Kind, typename Item>
  static std::vector<Subtree> grouped(std::vector<Item> all) {
    std::vector<Subtree> level;
    for (size_t i = 0; i < all.size(); ++i) {
      if (i % (Kind::kItemsMax * 7 / 8) == 0) {
        level.emplace_back().node = new Kind;
      }
      append(level.back(), all[i]);
    }
    return level;
  }

  /// Splits a full node and returns its upper part, or returns an empty subtree if the node is not
  /// full. When appending, the lower part is left nearly full, because further appends will not go
  /// there.
  template <typename Kind>
  static Subtree split_if_full(Subtree& tree, bool is_appending) {
    Subtree upper;
    auto& all = own_items<Kind>(tree);
    if (all.size() == Kind::kItemsMax) {
      const size_t kept = is_appending ? all.size() - 1 : all.size() / 2;
      upper.node = new Kind;
      for (size_t i = kept; i < all.size(); ++i) {
        append(upper, all[i]);
      }
      all.resize(kept);
      tree.count -= upper.count;
      tree.sum -= upper.sum;
    }
    tree.last = last_in(tree);
    return upper;
  }

  auto lower_bound_in(auto& entries, const Entry& entry) const {
    return std::partition_point(entries.begin(), entries.end(),
                                [&](const Entry& one) { return precedes(one, entry); });
  }
  /// Returns the child in which the entry belongs.
  auto child_for(auto& children, const Entry& entry) const {
    auto child = children.begin();
    while (child + 1 != children.end() && precedes(child->last, entry)) {
      ++child;
    }
    return child;
  }

  /// Inserts `entry` into `tree`. If that splits the node, returns the new upper part; otherwise
  /// returns an empty subtree. `is_last` says that `tree` is the rightmost node of its level.
  Subtree insert_into(Subtree& tree, const Entry& entry, bool is_last) const {
    tree.count += 1;
    tree.sum += sum_of(entry);
    if (tree.node->is_leaf) {
      auto& entries = own_items<Leaf>(tree);
      entries.insert(lower_bound_in(entries, entry), entry);
      return split_if_full<Leaf>(tree, is_last && entries.back().element == entry.element);
    }
    auto& children = own_items<Branch>(tree);
    const auto child = precedes(tree.last, entry) ? children.end() - 1 : child_for(children, entry);
    is_last = is_last && child + 1 == children.end();
    if (Subtree upper = insert_into(*child, entry, is_last); upper.node != nullptr) {
      children.insert(child + 1, std::move(upper));
    }
    return split_if_full<Branch>(tree, is_last);
  }

  /// Merges `upper` into `lower` if the result is at most half full, and returns whether it did.
  template <typename Kind>
  static bool join_if_few(Subtree& lower, Subtree& upper) {
    if (items<Kind>(lower).size() + items<Kind>(upper).size() > Kind::kItemsMax / 2) {
      return false;
    }
    auto& moved = own_items<Kind>(upper);
    for (auto& item : moved) {
      append(lower, item);
    }
    moved.clear();
    return true;
  }

  void erase_from(Subtree& tree, const Entry& entry, uint64_t sum) const {
    tree.count -= 1;
    tree.sum -= sum;
    if (tree.node->is_leaf) {
      auto& entries = own_items<Leaf>(tree);
      entries.erase(lower_bound_in(entries, entry));
    } else {
      auto& children = own_items<Branch>(tree);
      const auto child = child_for(children, entry);
      prefetch_node(*child);
      erase_from(*child, entry, sum);
      if (child->count == 0) {
        children.erase(child);
      } else if (children.size() > 1 && is_sparse(*child)) {
        const auto lower = child == children.begin() ? child : child - 1;
        if (lower->node->is_leaf ? join_if_few<Leaf>(lower[0], lower[1])
                                 : join_if_few<Branch>(lower[0], lower[1])) {
          children.erase(lower + 1);
        }
      }
    }
    tree.last = tree.count == 0 ? Entry() : last_in(tree);
  }
  static bool is_sparse(const Subtree& tree) {
    return tree.node->is_leaf ? tree.count < Leaf::kItemsMax / 2
                              : items<Branch>(tree).size() < Branch::kItemsMax / 2;
  }

  /// Calls `visit` for each element of `tree` with this sort key. Requires `key <= tree.last.key`.
  template <typename Visit>
  static void visit_key_in(const Subtree& tree, uint64_t key, Visit& visit) {
    prefetch_node(tree);
    if (tree.node->is_leaf) {
      const auto& entries = items<Leaf>(tree);
      for (auto entry = std::ranges::lower_bound(entries, key, {}, &Entry::key);
           entry != entries.end() && entry->key == key; ++entry) {
        // Prefetch the value, which is usually stored directly after the element in memory.
        __builtin_prefetch(entry->element + 1);
        visit(*entry->element);
      }
      return;
    }
    for (const Subtree& child : items<Branch>(tree)) {
      if (child.last.key >= key) {
        visit_key_in(child, key, visit);
      }
      if (child.last.key > key) {
        return;
      }
    }
  }

  /// Returns false if `visit` stopped the traversal.
  template <typename Visit>
  static bool visit_in(const Subtree& tree, size_t rank, Visit& visit) {
    if (tree.node->is_leaf) {
      const auto& entries = items<Leaf>(tree);
      return std::all_of(entries.begin() + static_cast<std::ptrdiff_t>(rank), entries.end(),
                         [&visit](const Entry& entry) { return visit(*entry.element); });
    }
    for (const Subtree& child : items<Branch>(tree)) {
      if (rank < child.count && !visit_in(child, rank, visit)) {
        return false;
      }
      rank -= std::min(rank, child.count);
    }
    return true;
  }

  Order order_;
  Subtree root_;
};

}  // namespace kindred::types
