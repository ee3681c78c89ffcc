#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/pages/page.h"
#include "replication/pages/page_cache.h"

namespace kindred::pages {

/// The sizes above which a page is split. Tests lower them to get deep trees from few elements.
struct PageLimits {
  uint32_t leaf_bytes = 2048;
  uint32_t children = 24;  // At least 4.

  /// A leaf with this few elements may be as many times larger. Elements of a kilobyte would
  /// otherwise get a leaf each, and the branches would be too many to stay in memory.
  static constexpr size_t kFewElements = 4;
  size_t bytes_for(size_t elements) const {
    return elements <= kFewElements ? kFewElements * leaf_bytes : leaf_bytes;
  }
};

/// Collects the pages of one save of a collection.
struct PageSave {
  std::shared_ptr<const FileSnapshot> snapshot;  // The file as of this save.
  PageNumber last_number = 0;                    // The highest page number in the file so far.
  std::vector<SharedPage> written;
  std::vector<SharedPage> replaced;
};

/// The sort keys from `first` (inclusive) to `end` (exclusive). An empty `end` means no limit.
struct KeyInterval {
  std::string first;
  std::string end;

  bool contains(std::string_view key) const { return key >= first && (end.empty() || key < end); }
};

/// A subtree whose page is damaged, as its parent describes it.
struct Gap {
  KeyInterval keys;
  uint64_t count = 0;
  uint64_t sum = 0;
  Dot oldest;
};

/// The parameters and the results of ElementTree::inspect().
struct Inspection {
  KeyInterval range = {};
  bool trusts_cache = true;     // See FileSnapshot::inspect().
  size_t bytes_max = SIZE_MAX;  // No further page is begun once `bytes` has reached this.
  /// Optional. It receives the readable elements of the range in key order.
  std::function<void(Sibling&& element)> visit = {};

  std::vector<Gap> gaps = {};  // The damaged subtrees that overlap the range.
  size_t bytes = 0;            // The size of the pages that were read.
  std::string next = {};       // The key at which to continue, or empty if the range is complete.
};

/// A counted B+ tree of elements whose pages are read from storage on demand. Elements are ordered
/// by a sort key, which is compared as unsigned bytes. Elements with equal keys share one leaf,
/// newest first, so there should be few of them. Access by key or by rank takes O(log N).
///
/// Copying takes O(1) and gives an independent snapshot that another thread may use, because pages
/// are copied on write. Methods that read elements throw PageFault (see page_access.h). The
/// elements that they return or visit own their values.
class ElementTree {
 public:
  /// Receives one element, and returns false to stop. It must not modify the tree.
  using Visitor = std::function<bool(const Sibling& element)>;

  /// Creates an empty tree for elements with this type tag.
  ElementTree(uint8_t type, const PageLimits& limits) : type_(type), limits_(limits) {}

  // These read no pages.
  size_t size() const { return root_.count; }
  const Subtree& root() const { return root_; }
  const PageLimits& limits() const { return limits_; }
  /// Estimates the memory that changes since the last save occupy.
  size_t unsaved_bytes() const { return unsaved_bytes_; }

  /// Returns the rank of the first element whose key is not below `key`, or size().
  [[nodiscard]] size_t lower_bound(std::string_view key) const;
  /// Returns the rank of the first element whose key is above `key`, or size().
  [[nodiscard]] size_t upper_bound(std::string_view key) const;
  /// These return the element or its key at `rank`, which must be below size().
  [[nodiscard]] Sibling at(size_t rank) const;
  [[nodiscard]] std::string key_at(size_t rank) const;
  /// Returns up to `count` consecutive elements, starting at rank `first`.
  [[nodiscard]] std::vector<Sibling> range(size_t first, size_t count) const;
  /// Returns the sum of digest_of() over the dots of the first `rank` elements.
  [[nodiscard]] uint64_t sum_before(size_t rank) const;

  /// Visits the elements from rank `first` on.
  void visit(size_t first, const Visitor& visitor) const;
  /// Visits the elements below rank `end` in descending order.
  void visit_reverse(size_t end, const Visitor& visitor) const;
  /// Visits the elements with this key, newest first.
  void visit_key(std::string_view key, const Visitor& visitor) const;
  /// Visits, in key order, the elements whose dots lie between `first` and `last` inclusive. It
  /// skips subtrees that are entirely older or newer, so it is fast for the oldest and the newest
  /// elements. For other dots it may read the entire tree.
  void visit_dots(const Dot& first, const Dot& last, const Visitor& visitor) const;

  /// Reads a range from storage, and continues after damaged pages. It needs a thread that may
  /// block, and leaves the caches as they are.
  void inspect(Inspection* inspection) const { inspect_in(root_, {}, inspection); }

  /// Inserts an element whose dot is not in the tree.
  void insert(std::string_view key, const Sibling& element);
  /// Removes an element, which must be in the tree.
  void erase(std::string_view key, const Dot& dot);

  /// Appends the elements that are only in `before` to `removed`, and those only in `after` to
  /// `added`, both sorted by dot. Pages that the trees share are not read, except for the roots.
  static void compare(const ElementTree& before, const ElementTree& after,
                      std::vector<Sibling>* removed, std::vector<Sibling>* added);

  /// Makes this empty tree refer to a saved one.
  void open(std::shared_ptr<const FileSnapshot> snapshot, Subtree root);
  /// Encodes the changed pages into `save`. The tree is usable again once they are published.
  void save(PageSave* save);

 private:
  /// A list of the saved pages that were changed or removed. Copies of the tree share its tail.
  struct Replaced {
    ~Replaced();
    SharedPage page;
    std::shared_ptr<Replaced> next;
  };
  /// Whether a page is the first or the last of its level.
  struct Edges {
    bool first = true;
    bool last = true;
  };
  struct Frontier;

  SharedPage load(const Subtree& subtree) const;
  SharedPage leaf_at(size_t* rank) const;
  Sibling element_in(const Page& leaf, size_t index) const;
  bool visit_dots_in(const Subtree& subtree, const Dot& first, const Dot& last,
                     const Visitor& visitor) const;
  void inspect_in(const Subtree& subtree, const KeyInterval& keys, Inspection* inspection) const;
  Page& modify(Subtree& subtree);
  std::vector<Subtree> insert_into(Subtree& subtree, const LeafEntry& entry, Edges edges);
  std::vector<Subtree> insert_into_leaf(Subtree& subtree, const LeafEntry& entry, Edges edges);
  std::vector<Subtree> split_leaf(Subtree& subtree) const;
  void erase_from(Subtree& subtree, std::string_view key, const Dot& dot);
  void merge_if_sparse(Page& branch, size_t index);

  uint8_t type_;
  PageLimits limits_;
  Subtree root_;
  std::shared_ptr<const FileSnapshot> snapshot_;  // Null if the tree has never been saved.
  std::shared_ptr<Replaced> replaced_;
  size_t unsaved_bytes_ = 0;
};

}  // namespace kindred::pages
