#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/bytes.h"
#include "replication/causal/state.h"
#include "replication/pages/page_storage.h"

namespace kindred::pages {

/// Numbers the saves of a collection. Later saves have higher numbers.
using SaveNumber = uint64_t;

struct Page;

/// A reference to a page, with a summary of all elements in or below it.
struct Subtree {
  /// Within a branch, no key of this subtree is lower and every key of earlier subtrees is. The
  /// first subtree's separator is ignored.
  std::string separator;
  uint64_t count = 0;
  uint64_t sum = 0;  // The sum of digest_of() over the elements' dots.
  Dot oldest;
  Dot newest;
  PageNumber number = 0;  // 0 if the page has never been saved.
  SaveNumber saved_in = 0;
  /// The page, if it has changed since it was saved. Otherwise the PageCache provides it.
  std::shared_ptr<Page> unsaved;

  /// These add one element, or the summary of several, to this summary.
  void include(const Dot& dot) { include(1, digest_of(dot), dot, dot); }
  void include(uint64_t elements, uint64_t their_sum, const Dot& first, const Dot& last) {
    oldest = count == 0 ? first : std::min(oldest, first);
    newest = count == 0 ? last : std::max(newest, last);
    count += elements;
    sum += their_sum;
  }

  /// These convert a saved subtree to and from bytes. Dots are stored relative to `*previous`,
  /// which is updated for the next subtree.
  void encode(Dot* previous, std::string* out) const;
  [[nodiscard]] static Subtree decode(Dot* previous, ByteReader& reader);
};

/// An element and its sort key. The views point into a leaf.
struct LeafEntry {
  std::string_view key;
  Dot dot;
  std::string_view value;
  /// The element's value continues with this many bytes from the end of the key. A long member of a
  /// sorted set is thereby stored once in each tree.
  size_t key_suffix = 0;

  /// Returns the size of the encoded entry, assuming four bytes for the lengths.
  size_t bytes() const { return key.size() + sizeof dot + value.size() + 4; }
};

/// A node of an ElementTree: either a leaf with elements or a branch with subtrees. A page that is
/// shared never changes. See docs/design/formats.md for the encoding.
struct Page {
  /// The encoded entries of a leaf. A change replaces the bytes, so that values can share them.
  Value entries;
  std::vector<uint32_t> offsets;  // Where each entry starts in `entries`.
  std::vector<Subtree> children;
  uint8_t height = 0;  // 0 for a leaf, and otherwise one more than that of the children.
  PageNumber number = 0;
  SaveNumber saved_in = 0;

  bool is_leaf() const { return height == 0; }
  size_t size() const { return is_leaf() ? offsets.size() : children.size(); }
  size_t memory_bytes() const;

  LeafEntry entry(size_t index) const;
  /// Returns the complete, owned value of one of this leaf's entries.
  Value value_of(const LeafEntry& entry) const;
  size_t offset(size_t index) const {
    return index < offsets.size() ? offsets[index] : entries.size();
  }
  /// Returns the index of the leaf's first entry whose key is not below `key`.
  size_t lower_bound(std::string_view key) const;
  /// Returns the index of the branch's subtree in which `key` belongs.
  size_t child_for(std::string_view key) const;

  void insert_entry(size_t index, const LeafEntry& added);
  void erase_entry(size_t index);
  /// Moves the entries or subtrees from `index` on into a new page.
  [[nodiscard]] std::shared_ptr<Page> split_off(size_t index);
  /// Appends the contents of the next page, whose subtree has this separator.
  void append(const Page& next, const std::string& separator);
  /// Computes the count, the sum and the dots of `subtree` from this page.
  void summarize(Subtree* subtree) const;

  /// Encodes a page whose subtrees are all saved.
  [[nodiscard]] Value encode() const;
  /// Estimates the size of that encoding without reading the subtrees.
  size_t encoded_bytes() const { return entries.size() + children.size() * sizeof(Subtree) / 2; }
  /// Returns null unless the owned `bytes` are the valid page that `subtree` refers to.
  [[nodiscard]] static std::shared_ptr<const Page> decode(const Value& bytes,
                                                          const Subtree& subtree);
};

using SharedPage = std::shared_ptr<const Page>;

}  // namespace kindred::pages
