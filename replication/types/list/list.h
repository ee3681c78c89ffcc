#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/key.h"

namespace kindred::types {

enum class ListEnd : uint8_t { kFirst = 0, kLast = 1 };

/// Returns a short position (list sort key) between `before` and `after`. It lies close to the
/// neighbour that `nearer` selects, which leaves space for later insertions on the other side.
[[nodiscard]] std::string position_between(std::string_view before, std::string_view after,
                                           ListEnd nearer);

/// Typed access to a list. An element's name holds its bytes. As in Redis, negative indexes count
/// from the tail. The methods follow the rules of Key.
class List {
 public:
  explicit List(Key& key) : key_(key) {}

  size_t size() { return key_.read(kTypeList).size(); }
  /// Executes LRANGE.
  void visit_range(int64_t first, int64_t last, ElementVisitor visit);

  /// The options of LPOS. A limit of 0 means none.
  struct Search {
    int64_t rank = 1;  // It must not be 0.
    size_t matches_max = 1;
    size_t compared_max = 0;
  };
  /// Returns the indexes at which the list has this element.
  std::vector<size_t> find(std::string_view element, const Search& search);

  /// Pushes the elements in order, and returns the new length.
  size_t push(ListEnd end, Names elements, bool only_if_present = false);
  /// Visits and removes up to `count` elements, and returns the old length.
  size_t pop(ListEnd end, size_t count, ElementVisitor visit);
  /// Executes LSET. Returns false if the index is out of range.
  bool set(int64_t index, std::string_view element);
  /// Executes LINSERT. Returns the new length, or -1 if the list lacks the pivot. `random` keeps
  /// concurrent insertions distinct.
  int64_t insert(std::string_view pivot, bool is_after, std::string_view element, uint32_t random);
  /// Executes LREM, and returns the number of removed elements.
  size_t remove(int64_t count, std::string_view element);
  /// Executes LTRIM, and returns the old length.
  size_t trim(int64_t first, int64_t last);

 private:
  Key& key_;
};

}  // namespace kindred::types
