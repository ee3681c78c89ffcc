#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "replication/types/collections/elements.h"
#include "replication/types/key.h"

namespace kindred::types {

/// Typed access to a key whose elements have names. It is all that a set needs, and the base class
/// of Hash and SortedSet. The methods follow the rules of Key.
class NamedElements {
 public:
  NamedElements(Key& key, uint8_t type) : key_(key), type_(type) {}

  /// Returns the size that clients see. Like visit(), it serves lists and streams too.
  size_t size() { return key_.read(type_).size(); }
  /// Visits all elements, in the order of Redis if the collection is small.
  void visit(ElementVisitor visitor) { key_.read(type_).visit(visitor); }
  /// Passes the value of each name to `visit`, or nullopt if it is missing. A member of a set has
  /// an empty value.
  void find(Names names, FunctionRef<void(std::optional<std::string_view>)> visit);
  std::optional<size_t> value_size(std::string_view name);
  /// Visits `count` random elements. A negative count allows repetitions.
  void pick(int64_t count, uint64_t seed, ElementVisitor visit);
  /// Visits about `count` elements from `cursor` on, and returns the next cursor. Like Redis, it
  /// returns a collection with a compact encoding in one page.
  uint64_t scan(uint64_t cursor, size_t count, ElementVisitor visit);

  /// Writes the elements, and returns how many are new.
  size_t put(std::span<const Element> elements);
  /// Removes the elements, and returns how many existed.
  size_t remove(Names names);
  /// Visits and removes up to `count` random elements. Returns whether there were any.
  bool take_random(int64_t count, uint64_t seed, ElementVisitor visit);

 protected:
  Key& key_;
  const uint8_t type_;
};

/// Executes DPUT with the FIELD option, or DDEL if there is no value, on a key of any type that has
/// fields. It replaces the versions of the field that the client has seen.
void replace_versions(Key& key, std::string_view name, std::optional<std::string_view> value);

/// Fails the key and returns false if the elements would exceed its element or byte limit.
[[nodiscard]] bool has_room_for(Key& key, std::span<const Element> added, const Elements& elements,
                                const MutationLimits& limits);

/// Returns the OBJECT ENCODING of a collection.
[[nodiscard]] std::string_view encoding_of(const Elements& elements, uint64_t now_ms);

/// Takes a small set's members in insertion order, and puts them in the order that Redis returns.
/// Redis keeps a set sorted for as long as it has only integers, and appends any later members.
void sort_leading_integers(std::span<Element> members);

}  // namespace kindred::types
