#include "replication/pages/element_tree.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::pages {

namespace {

/// Returns whether the caller may modify the object, because nothing else refers to it.
template <typename T>
bool is_exclusive(const std::shared_ptr<T>& pointer) {
  if (pointer.use_count() != 1) {
    return false;
  }
  // use_count() does not synchronise with a thread that has just dropped its reference. Dropping
  // another reference does.
  std::shared_ptr<T>(pointer).reset();
  return true;
}

/// Returns the shortest prefix of `upper` that is above `lower`.
std::string separator_between(std::string_view lower, std::string_view upper) {
  const auto common = std::ranges::mismatch(lower, upper).in2 - upper.begin();
  return std::string(upper.substr(0, static_cast<size_t>(common) + 1));
}

LeafEntry entry_of(std::string_view key, const Sibling& element) {
  // Reading a value that continues in the key takes a copy, which a few bytes would not justify.
  constexpr size_t kSuffixBytesMin = 32;
  const std::string_view value = element.value.bytes();
  const auto common = static_cast<size_t>(
      std::mismatch(key.rbegin(), key.rend(), value.rbegin(), value.rend()).first - key.rbegin());
  const size_t suffix = common < kSuffixBytesMin ? 0 : common;
  return {key, element.dot, value.substr(0, value.size() - suffix), suffix};
}

Subtree subtree_of(std::shared_ptr<Page> page) {
  Subtree subtree;
  page->summarize(&subtree);
  subtree.unsaved = std::move(page);
  return subtree;
}

Subtree leaf_of(const LeafEntry& entry) {
  auto leaf = std::make_shared<Page>();
  leaf->insert_entry(0, entry);
  return subtree_of(std::move(leaf));
}

/// Returns the index at which the element is, or belongs, in the leaf.
size_t index_in(const Page& leaf, std::string_view key, const Dot& dot) {
  size_t index = leaf.lower_bound(key);
  while (index < leaf.size() && leaf.entry(index).key == key && leaf.entry(index).dot > dot) {
    ++index;
  }
  return index;
}

/// Returns the index that divides the leaf's bytes most evenly without separating equal keys, or 0
/// if all keys are equal.
size_t middle_of(const Page& leaf) {
  const auto smaller_part = [&leaf](size_t index) {
    return std::min(leaf.offset(index), leaf.entries.size() - leaf.offset(index));
  };
  size_t best = 0;
  for (size_t i = 1; i < leaf.size(); ++i) {
    if (smaller_part(i) > smaller_part(best) && leaf.entry(i - 1).key != leaf.entry(i).key) {
      best = i;
    }
  }
  return best;
}

void save_subtree(Subtree& subtree, PageSave* save) {
  if (subtree.unsaved == nullptr) {
    return;
  }
  std::shared_ptr<Page> page = std::move(subtree.unsaved);
  if (!is_exclusive(page)) {
    page = std::make_shared<Page>(*page);
  }
  page->number = subtree.number = subtree.number != 0 ? subtree.number : ++save->last_number;
  page->saved_in = subtree.saved_in = save->snapshot->save();
  for (Subtree& child : page->children) {
    save_subtree(child, save);
  }
  save->written.push_back(std::move(page));
}

}  // namespace

ElementTree::Replaced::~Replaced() {
  // Freeing a long list recursively would overflow the stack.
  while (is_exclusive(next)) {
    next = std::exchange(next->next, nullptr);
  }
}

SharedPage ElementTree::load(const Subtree& subtree) const {
  charge_work(1);
  return subtree.unsaved != nullptr ? subtree.unsaved : snapshot_->load(subtree);
}

/// Returns the leaf that holds the element at `*rank`, and sets `*rank` to its index there.
SharedPage ElementTree::leaf_at(size_t* rank) const {
  KINDRED_ASSERT(*rank < size(), "A rank is below the size of the tree.");
  SharedPage page = load(root_);
  while (!page->is_leaf()) {
    auto child = page->children.begin();
    for (; *rank >= child->count; ++child) {
      *rank -= child->count;
    }
    page = load(*child);
  }
  return page;
}

Sibling ElementTree::element_in(const Page& leaf, size_t index) const {
  const LeafEntry entry = leaf.entry(index);
  charge_work(1, entry.value.size() + entry.key_suffix);
  return {.dot = entry.dot, .value = leaf.value_of(entry), .type = type_, .is_register = true};
}

size_t ElementTree::lower_bound(std::string_view key) const {
  if (size() == 0) {
    return 0;
  }
  size_t rank = 0;
  SharedPage page = load(root_);
  while (!page->is_leaf()) {
    const size_t index = page->child_for(key);
    for (size_t i = 0; i < index; ++i) {
      rank += page->children[i].count;
    }
    page = load(page->children[index]);
  }
  return rank + page->lower_bound(key);
}

size_t ElementTree::upper_bound(std::string_view key) const {
  return lower_bound(std::string(key) + '\0');
}

Sibling ElementTree::at(size_t rank) const {
  const SharedPage leaf = leaf_at(&rank);
  return element_in(*leaf, rank);
}

std::string ElementTree::key_at(size_t rank) const {
  const SharedPage leaf = leaf_at(&rank);
  return std::string(leaf->entry(rank).key);
}

std::vector<Sibling> ElementTree::range(size_t first, size_t count) const {
  std::vector<Sibling> elements;
  count = std::min(count, size() - std::min(first, size()));
  if (count > 0) {
    charge_work(count);
    elements.reserve(count);
    visit(first, [&](const Sibling& element) {
      elements.push_back(element);
      return elements.size() < count;
    });
  }
  return elements;
}

uint64_t ElementTree::sum_before(size_t rank) const {
  if (rank >= size()) {
    return root_.sum;
  }
  uint64_t sum = 0;
  SharedPage page;
  for (const Subtree* subtree = &root_; rank > 0;) {
    page = load(*subtree);
    while (page->is_leaf() && rank > 0) {
      sum += digest_of(page->entry(--rank).dot);
    }
    for (subtree = page->children.data(); rank > 0 && rank >= subtree->count; ++subtree) {
      rank -= subtree->count;
      sum += subtree->sum;
    }
  }
  return sum;
}

void ElementTree::visit(size_t first, const Visitor& visitor) const {
  while (first < size()) {
    size_t index = first;
    const SharedPage leaf = leaf_at(&index);
    for (; index < leaf->size(); ++index, ++first) {
      if (!visitor(element_in(*leaf, index))) {
        return;
      }
    }
  }
}

void ElementTree::visit_reverse(size_t end, const Visitor& visitor) const {
  for (end = std::min(end, size()); end > 0;) {
    size_t last = end - 1;
    const SharedPage leaf = leaf_at(&last);
    for (size_t left = last + 1; left > 0; --left, --end) {
      if (!visitor(element_in(*leaf, left - 1))) {
        return;
      }
    }
  }
}

void ElementTree::visit_key(std::string_view key, const Visitor& visitor) const {
  if (size() == 0) {
    return;
  }
  SharedPage page = load(root_);
  while (!page->is_leaf()) {
    page = load(page->children[page->child_for(key)]);
  }
  for (size_t i = page->lower_bound(key); i < page->size() && page->entry(i).key == key; ++i) {
    if (!visitor(element_in(*page, i))) {
      return;
    }
  }
}

void ElementTree::visit_dots(const Dot& first, const Dot& last, const Visitor& visitor) const {
  visit_dots_in(root_, first, last, visitor);
}

/// Returns false if the visitor has stopped the traversal.
bool ElementTree::visit_dots_in(const Subtree& subtree, const Dot& first, const Dot& last,
                                const Visitor& visitor) const {
  if (subtree.count == 0 || subtree.newest < first || subtree.oldest > last) {
    return true;
  }
  const SharedPage page = load(subtree);
  charge_work(page->size());
  for (size_t i = 0; i < page->offsets.size(); ++i) {
    const Dot dot = page->entry(i).dot;
    if (first <= dot && dot <= last && !visitor(element_in(*page, i))) {
      return false;
    }
  }
  return std::ranges::all_of(page->children, [&](const Subtree& child) {
    return visit_dots_in(child, first, last, visitor);
  });
}

/// `keys` are the keys that belong in the subtree.
void ElementTree::inspect_in(const Subtree& subtree, const KeyInterval& keys,
                             Inspection* inspection) const {
  const KeyInterval& range = inspection->range;
  if (subtree.count == 0 || !inspection->next.empty() ||
      !(keys.contains(range.first) || range.contains(keys.first))) {
    return;
  }
  if (inspection->bytes >= inspection->bytes_max && keys.first > range.first) {
    inspection->next = keys.first;
    return;
  }
  const SharedPage page = subtree.unsaved != nullptr
                              ? subtree.unsaved
                              : snapshot_->inspect(subtree, inspection->trusts_cache);
  if (page == nullptr) {
    return inspection->gaps.push_back({keys, subtree.count, subtree.sum, subtree.oldest});
  }
  inspection->bytes += page->memory_bytes();
  for (size_t i = 0; inspection->visit && i < page->offsets.size(); ++i) {
    if (range.contains(page->entry(i).key)) {
      inspection->visit(element_in(*page, i));
    }
  }
  const std::vector<Subtree>& children = page->children;
  for (size_t i = 0; i < children.size(); ++i) {
    inspect_in(children[i],
               {i == 0 ? keys.first : children[i].separator,
                i + 1 == children.size() ? keys.end : children[i + 1].separator},
               inspection);
  }
}

/// Returns the subtree's page for modification, after copying it if it is saved or shared.
Page& ElementTree::modify(Subtree& subtree) {
  if (subtree.unsaved == nullptr) {
    auto replaced = std::make_shared<Replaced>();
    replaced->page = load(subtree);
    replaced->next = std::move(replaced_);
    replaced_ = std::move(replaced);
    unsaved_bytes_ += 2 * replaced_->page->memory_bytes();
    subtree.unsaved = std::make_shared<Page>(*replaced_->page);
  } else if (!is_exclusive(subtree.unsaved)) {
    subtree.unsaved = std::make_shared<Page>(*subtree.unsaved);
  }
  return *subtree.unsaved;
}

void ElementTree::insert(std::string_view key, const Sibling& element) {
  const LeafEntry entry = entry_of(key, element);
  unsaved_bytes_ += entry.bytes();
  if (size() == 0) {
    root_ = leaf_of(entry);
    return;
  }
  std::vector<Subtree> uppers = insert_into(root_, entry, Edges());
  if (!uppers.empty()) {
    auto branch = std::make_shared<Page>();
    branch->height = static_cast<uint8_t>(load(root_)->height + 1);
    uppers.insert(uppers.begin(), std::move(root_));
    branch->children = std::move(uppers);
    root_ = subtree_of(std::move(branch));
  }
}

/// Inserts the entry, and returns the subtrees that must follow `subtree` if it had to be split.
std::vector<Subtree> ElementTree::insert_into(Subtree& subtree, const LeafEntry& entry,
                                              Edges edges) {
  if (load(subtree)->is_leaf()) {
    return insert_into_leaf(subtree, entry, edges);
  }
  Page& branch = modify(subtree);
  subtree.include(entry.dot);
  const size_t index = branch.child_for(entry.key);
  edges = {edges.first && index == 0, edges.last && index + 1 == branch.size()};
  const std::vector<Subtree> added = insert_into(branch.children[index], entry, edges);
  branch.children.insert(branch.children.begin() + static_cast<ptrdiff_t>(index) + 1, added.begin(),
                         added.end());
  if (branch.size() <= limits_.children) {
    return {};
  }
  // If the tree grows at one end, the inner part will not grow further and may stay nearly full.
  const size_t kept = edges.last ? branch.size() - 2 : edges.first ? 2 : branch.size() / 2;
  Subtree upper = subtree_of(branch.split_off(kept));
  upper.separator = std::exchange(upper.unsaved->children.front().separator, {});
  branch.summarize(&subtree);
  return {std::move(upper)};
}

std::vector<Subtree> ElementTree::insert_into_leaf(Subtree& subtree, const LeafEntry& entry,
                                                   Edges edges) {
  // A push onto a full leaf, or an insertion beside a large element, starts a new leaf so that the
  // existing one need not be written again.
  if (const SharedPage leaf = load(subtree);
      leaf->entries.size() + entry.bytes() > limits_.bytes_for(leaf->size() + 1)) {
    const bool has_large = std::max(leaf->entries.size(), entry.bytes()) > limits_.bytes_for(1);
    const std::string_view first = leaf->entry(0).key;
    const std::string_view last = leaf->entry(leaf->size() - 1).key;
    if ((edges.last || has_large) && entry.key > last) {
      Subtree upper = leaf_of(entry);
      upper.separator = separator_between(last, entry.key);
      return {std::move(upper)};
    }
    if ((edges.first || has_large) && entry.key < first) {
      Subtree upper = std::exchange(subtree, leaf_of(entry));
      subtree.separator = std::exchange(upper.separator, separator_between(entry.key, first));
      return {std::move(upper)};
    }
  }
  Page& leaf = modify(subtree);
  leaf.insert_entry(index_in(leaf, entry.key, entry.dot), entry);
  subtree.include(entry.dot);
  return split_leaf(subtree);
}

/// Splits an unsaved leaf until each part is small enough or has only one key. Returns the parts
/// after the first.
std::vector<Subtree> ElementTree::split_leaf(Subtree& subtree) const {
  Page& leaf = *subtree.unsaved;
  const size_t middle = leaf.entries.size() > limits_.bytes_for(leaf.size()) ? middle_of(leaf) : 0;
  if (middle == 0) {
    return {};
  }
  Subtree upper = subtree_of(leaf.split_off(middle));
  upper.separator = separator_between(leaf.entry(middle - 1).key, upper.unsaved->entry(0).key);
  leaf.summarize(&subtree);
  std::vector<Subtree> parts = split_leaf(subtree);
  std::vector<Subtree> last_parts = split_leaf(upper);
  parts.push_back(std::move(upper));
  std::ranges::move(last_parts, std::back_inserter(parts));
  return parts;
}

void ElementTree::erase(std::string_view key, const Dot& dot) {
  KINDRED_ASSERT(size() > 0, "An element is erased only from a tree that holds it.");
  erase_from(root_, key, dot);
  while (root_.unsaved != nullptr && root_.unsaved->children.size() == 1) {
    root_ = Subtree(root_.unsaved->children.front());
    root_.separator.clear();
  }
  if (size() == 0) {
    root_ = Subtree();
  }
}

void ElementTree::erase_from(Subtree& subtree, std::string_view key, const Dot& dot) {
  Page& page = modify(subtree);
  if (page.is_leaf()) {
    const size_t index = index_in(page, key, dot);
    KINDRED_ASSERT(index < page.size() && page.entry(index).dot == dot,
                   "An element is erased only from a tree that holds it.");
    page.erase_entry(index);
  } else {
    const size_t index = page.child_for(key);
    erase_from(page.children[index], key, dot);
    merge_if_sparse(page, index);
  }
  if (dot == subtree.oldest || dot == subtree.newest) {
    page.summarize(&subtree);
  } else {
    subtree.count -= 1;
    subtree.sum -= digest_of(dot);
  }
}

/// Removes the branch's unsaved child at `index` if it is empty. If the child is less than a
/// quarter full, it is merged with a neighbour that has enough room.
void ElementTree::merge_if_sparse(Page& branch, size_t index) {
  auto child = branch.children.begin() + static_cast<ptrdiff_t>(index);
  if (child->count == 0) {
    branch.children.erase(child);
    return;
  }
  const size_t capacity = branch.height == 1 ? limits_.leaf_bytes : limits_.children;
  const auto used = [this](const Subtree& subtree) {
    const SharedPage page = load(subtree);
    return page->is_leaf() ? page->entries.size() : page->size();
  };
  if (branch.size() == 1 || 4 * used(*child) > capacity) {
    return;
  }
  const auto lower = index == 0 ? child : child - 1;
  const auto upper = lower + 1;
  if (4 * (used(*lower) + used(*upper)) <= 3 * capacity) {
    const Page& absorbed = modify(*upper);  // This also records that its saved page is obsolete.
    modify(*lower).append(absorbed, upper->separator);
    lower->unsaved->summarize(&*lower);
    branch.children.erase(upper);
  }
}

/// The subtrees of one level of a tree that compare() has not found in the other tree.
struct ElementTree::Frontier {
  explicit Frontier(const ElementTree& of) : tree(of) {
    if (tree.size() > 0) {
      subtrees.push_back(&tree.root_);
      height = tree.load(tree.root_)->height;
    }
  }

  void descend() {
    for (const Subtree* parent : std::exchange(subtrees, {})) {
      for (const Subtree& child : parents.emplace_back(tree.load(*parent))->children) {
        subtrees.push_back(&child);
      }
    }
    --height;
  }

  /// Removes the subtrees that both frontiers have. Equal sums mean equal elements.
  void drop_shared(Frontier& other) {
    const auto own = by_sum();
    const auto others = other.by_sum();
    for (auto one = own.begin(), two = others.begin(); one != own.end() && two != others.end();) {
      if (one->first == two->first) {
        *(one++)->second = *(two++)->second = nullptr;
      } else {
        ++(one->first < two->first ? one : two);
      }
    }
    std::erase(subtrees, nullptr);
    std::erase(other.subtrees, nullptr);
  }
  std::vector<std::pair<uint64_t, const Subtree**>> by_sum() {
    std::vector<std::pair<uint64_t, const Subtree**>> places;
    places.reserve(subtrees.size());
    for (const Subtree*& subtree : subtrees) {
      places.emplace_back(subtree->sum, &subtree);
    }
    std::ranges::sort(places, {}, [](const auto& place) { return place.first; });
    return places;
  }

  /// Moves to the first or the next entry of a frontier of leaves. At the end, `leaf` is null.
  void advance() {
    if (leaf == nullptr || ++index >= leaf->offsets.size()) {
      leaf = next_leaf < subtrees.size() ? tree.load(*subtrees[next_leaf++]) : nullptr;
      index = 0;
    }
    if (leaf != nullptr) {
      entry = leaf->entry(index);
    }
  }

  bool is_before(const Frontier& other) const {
    return leaf != nullptr && (other.leaf == nullptr || std::tie(entry.key, other.entry.dot) <
                                                            std::tie(other.entry.key, entry.dot));
  }

  const ElementTree& tree;
  std::vector<const Subtree*> subtrees;
  std::vector<SharedPage> parents;  // The pages that the subtrees point into.
  size_t height = 0;
  size_t next_leaf = 0;
  SharedPage leaf;
  size_t index = 0;
  LeafEntry entry;
};

void ElementTree::compare(const ElementTree& before, const ElementTree& after,
                          std::vector<Sibling>* removed, std::vector<Sibling>* added) {
  if (before.root_.sum == after.root_.sum) {
    return;
  }
  // A page never changes its height, so an unchanged page appears in both frontiers at once.
  Frontier old(before);
  Frontier fresh(after);
  while (old.height > 0 || fresh.height > 0) {
    (old.height > fresh.height ? old : fresh).descend();
    if (old.height == fresh.height) {
      old.drop_shared(fresh);
    }
  }
  old.advance();
  fresh.advance();
  while (old.leaf != nullptr || fresh.leaf != nullptr) {
    if (old.leaf != nullptr && fresh.leaf != nullptr && old.entry.dot == fresh.entry.dot) {
      old.advance();
      fresh.advance();
    } else if (old.is_before(fresh)) {
      removed->push_back(before.element_in(*old.leaf, old.index));
      old.advance();
    } else {
      added->push_back(after.element_in(*fresh.leaf, fresh.index));
      fresh.advance();
    }
  }
  std::ranges::sort(*removed, {}, &Sibling::dot);
  std::ranges::sort(*added, {}, &Sibling::dot);
}

void ElementTree::open(std::shared_ptr<const FileSnapshot> snapshot, Subtree root) {
  snapshot_ = std::move(snapshot);
  root_ = std::move(root);
}

void ElementTree::save(PageSave* save) {
  save_subtree(root_, save);
  for (const Replaced* one = replaced_.get(); one != nullptr; one = one->next.get()) {
    save->replaced.push_back(one->page);
  }
  replaced_.reset();
  unsaved_bytes_ = 0;
  snapshot_ = save->snapshot;
}

}  // namespace kindred::pages
