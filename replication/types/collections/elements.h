#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"

namespace kindred::types {

/// One element of a collection: a hash field and its value, a sorted set member and its score, or a
/// set or list element with an empty value. The views point into the Sibling object that stores the
/// element.
struct Element {
  std::string_view name;
  std::string_view value;
  /// The timestamp of the write that first added a hash field or set member, which orders small
  /// collections. It is stored only with an element that has been overwritten. For other elements
  /// it is 0, until newest_elements() takes it from the dot.
  Stamp position = 0;
};

/// Returns the hash that orders an element in HSCAN, SSCAN and ZSCAN. It has 52 bits, because some
/// clients store cursors as doubles.
[[nodiscard]] uint64_t scan_hash(std::string_view name);

/// Decodes a stored collection element into its name and value.
[[nodiscard]] Element element_of(const Sibling& sibling);
/// Encodes an element for storage. The caller assigns its dot (unique write id) later.
[[nodiscard]] Sibling new_element(uint8_t type, const Element& element);

/// Returns one Sibling that stands for the entire collection, with its type, expiry time and newest
/// write id, or nullopt if the key has no live elements. The value is empty, except that a
/// HyperLogLog is returned as a string with its encoded value.
[[nodiscard]] std::optional<Sibling> collection_of(const State& state, uint64_t now_ms);
/// Returns whether the key has any live collection elements.
[[nodiscard]] bool is_collection(const State& state, uint64_t now_ms);

/// Like is_collection(), but false for the elements of a HyperLogLog or a split string, which
/// clients see as strings. `state` may be a Collection::summary().
[[nodiscard]] bool holds_collection(const State& state, uint64_t now_ms);

/// Returns the newest unexpired version of each name, in the order in which they were written.
[[nodiscard]] std::vector<Element> newest_elements(const State& state, uint8_t type,
                                                   uint64_t now_ms);

/// Reads a key's live elements of one type. If a name has concurrent versions, the newest wins.
/// Operations take O(N log N) even for adversarial names.
class Elements {
 public:
  /// `state` must outlive this object.
  Elements(const State& state, uint8_t type, uint64_t now_ms)
      : state_(state), type_(type), now_ms_(now_ms), expiry_(state) {}

  [[nodiscard]] std::optional<Element> find(std::string_view name) const;
  /// Looks up several names and returns the results in the same order.
  [[nodiscard]] std::vector<std::optional<Element>> find(
      std::span<const std::string_view> names) const;
  /// Returns one element per name or, for a list, all elements in list order.
  [[nodiscard]] std::vector<Element> all() const;
  [[nodiscard]] size_t size() const { return all().size(); }

 private:
  bool is_living(const Sibling& sibling) const {
    return sibling.type == type_ && expiry_.is_alive(sibling, now_ms_);
  }

  const State& state_;
  uint8_t type_;
  uint64_t now_ms_;
  ExpiryTimes expiry_;
};

// The following functions modify a key's state. The caller assigns dots (unique write ids) to the
// new elements afterwards.

/// Writes the elements and returns how many are new. If a name is repeated, the last value wins.
/// With `keeps_positions`, an element inherits the position of the one that it overwrites.
size_t put_elements(State* state, uint8_t type, std::span<const Element> elements, uint64_t now_ms,
                    bool keeps_positions = false);
/// Removes the named elements and returns how many existed. Expired versions are removed too,
/// because a TTL change that has yet to arrive could revive them.
size_t remove_elements(State* state, uint8_t type, std::span<const std::string_view> names,
                       uint64_t now_ms);
/// Implements DEL. Only the TTL markers that record a past expiry stay, because other replicas may
/// hold more expired elements, which would reappear without them.
void remove_contents(State* state, uint64_t now_ms);
/// Removes expired elements and, without `keeps_markers`, the TTL markers that expired them.
void drop_dead_elements(State* state, uint64_t now_ms, bool keeps_markers = false);
/// Removes all collection elements and TTL markers, keeping only string versions.
void drop_elements(State* state);
/// Sets a collection's expiry time to `expiry_ms`, or removes its TTL if that is 0. The time is
/// stored in a TTL marker, a special entry alongside the elements.
void set_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms);
/// Like set_collection_expiry(), but the new marker also cancels the older TTL changes that this
/// replica has not seen, even if they have run out (docs/design/types.md).
void renew_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms);

/// Removes the TTL of a collection that has ceased to exist. It leaves a marker, so that an older
/// EXPIRE that this replica has not seen does not apply to the key's next collection.
void end_collection_expiry(State* state, uint64_t now_ms);

}  // namespace kindred::types
