#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/keyspace/event_class.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/mutation.h"

namespace kindred::types {

/// The maximum number of elements in a collection. It is limited because an entire collection must
/// sometimes be sent to another node.
inline constexpr size_t kElementsMax = size_t{1} << 24;

/// Redis stores collections up to this size compactly and returns them in a single scan page.
inline constexpr size_t kPackedElementsMax = 128;
/// By default, Redis never uses a compact encoding for a hash or set with more elements than this.
inline constexpr size_t kCompactElementsMax = 512;
/// By default, Redis stores a list as one listpack up to this size.
inline constexpr size_t kListpackBytesMax = 8192;

/// The Redis default of hash-max-listpack-value and the like.
inline constexpr size_t kListpackItemBytesMax = 64;

/// Returns whether Redis would store the elements as a listpack, given its limit on their number.
[[nodiscard]] bool fits_listpack(const std::vector<Element>& elements, size_t count_max);

/// The fixed properties of a data type.
struct TypeTraits {
  uint8_t tag = kTypeString;  // The value of Sibling::type.
  std::string_view name;      // The name that TYPE returns and SCAN's TYPE option accepts.
  /// Whether a key may have many elements, and so may be paged as a Collection.
  bool is_collection = true;
  /// Whether a name identifies each element. This is false for lists, which may have duplicates.
  bool has_names = true;
  /// Whether each element has a value besides its name, as a hash field does.
  bool has_values = false;
  /// Whether those values are binary scores, which replies must format as numbers.
  bool has_scores = false;
  /// Whether DGET, DPUT and DDEL can address one element with their FIELD option.
  bool has_fields = false;
  /// Whether clients see the elements as one string. See DataType::as_string().
  bool appears_as_string = false;
  size_t elements_max = kElementsMax;
  /// The OBJECT ENCODING of a key that is too large for the compact encodings of Redis.
  std::string_view encoding = "hashtable";
  /// Up to this size, an element that is overwritten keeps its place in the order of insertion.
  size_t ordered_elements_max = 0;
  /// The index that has the elements in the order that clients see, if there is one. A type that
  /// sets this implements DataType::sorted().
  std::optional<Index> order = std::nullopt;

  /// Returns how many items an element takes in a request or reply.
  size_t items_per_element() const { return has_values ? 2 : 1; }
  constexpr ElementLayout layout() const {
    return !is_collection || appears_as_string ? ElementLayout::kOpaque
           : has_scores                        ? ElementLayout::kScoreAndName
           : has_values                        ? ElementLayout::kNameAndValue
                                               : ElementLayout::kName;
  }
};

/// Whether a request may run while the key's partition has no leader, for example on the minority
/// side of a network partition.
enum class LeaderlessMode : uint8_t {
  kRefused,  // The result is correct only if the write sees all earlier writes.
  kAdds,     // The write adds data regardless of the current contents.
  kUses,     // It reads or removes what it sees, and concurrent additions survive.
};

/// The interface through which generic code handles a key of any type. Each type has one stateless
/// instance, which data_type() finds by its tag and any thread may use. The defaults here describe
/// a collection of named elements. See docs/design/types.md.
class DataType {
 public:
  constexpr explicit DataType(const TypeTraits& traits)
      : traits_(traits), layout_(traits.layout()) {}
  DataType(const DataType&) = delete;
  DataType& operator=(const DataType&) = delete;

  const TypeTraits& traits() const { return traits_; }
  uint8_t tag() const { return traits_.tag; }
  bool is_collection() const { return traits_.is_collection; }

  // Stored form.

  /// These convert an element from and to its stored bytes. Decoding must tolerate any bytes.
  virtual Element decode(const Sibling& stored) const { return decode_element(layout_, stored); }
  virtual Value encode(const Element& element) const { return encode_element(layout_, element); }
  /// Returns the key's unexpired elements, without versions that a newer one hides.
  virtual std::vector<Element> elements(const State& state, uint64_t now_ms) const {
    return newest_elements(state, tag(), now_ms);
  }
  /// Returns the string that GET shows. It is called only if `appears_as_string` is set.
  virtual Value as_string(const State&, uint64_t /*now_ms*/) const { return {}; }

  /// Returns elements() in the order in which Redis returns a small collection. Unless the type has
  /// an `order`, the default is the order of insertion.
  virtual std::vector<Element> ordered_elements(const State& state, uint64_t now_ms) const;

  // Compatibility with Redis.

  /// Returns the OBJECT ENCODING that Redis 7.4 would report with its default settings.
  virtual std::string_view object_encoding(const State&, uint64_t /*now_ms*/) const {
    return traits_.encoding;
  }
  /// Converts a value that a client gave to DPUT FIELD into an element's value, in place.
  virtual OutcomeCode parse_value(std::string* /*value*/) const { return OutcomeCode::kOk; }
  /// Returns whether the items of a RESTORE payload form a valid collection of this type.
  virtual bool can_restore(std::span<const std::string_view> items) const;

  // Indexes (docs/design/types.md).

  /// Returns the elements() of a packed key, sorted as the index `order` sorts them. Every command
  /// that needs the order calls this, so it should not build sort keys.
  virtual std::vector<const Sibling*> sorted(const State&, uint64_t /*now_ms*/) const { return {}; }
  /// Returns the bytes that all versions of an element share, and that no other element has. A type
  /// without names returns an empty string for an element that cannot have other versions.
  virtual std::string_view identity(const Sibling& element) const {
    return decode_element(layout_, element).name;
  }
  /// Returns the sort key of an element in Collection::primary(). All versions of an element have
  /// the same key, and different elements rarely do. Keys are stored, so they must never change.
  virtual std::string primary_key(const Sibling& element) const {
    return name_key(decode(element).name);
  }
  /// Returns the primary key of the element with this name. The default is its scan_hash().
  virtual std::string name_key(std::string_view name) const;
  /// Returns the element's unique sort key in Collection::secondary(), or an empty string to leave
  /// it out of that index.
  virtual std::string secondary_key(const Sibling&) const { return {}; }
  /// Returns whether clients count the element. A stream's consumer groups do not count. Such
  /// elements must come last in the primary index.
  virtual bool is_counted(const Sibling&) const { return true; }
  /// Returns whether `a` and `b`, which have the same primary key, are versions of one element.
  virtual bool is_same_element(const Sibling& a, const Sibling& b) const {
    return decode(a).name == decode(b).name;
  }

 protected:
  ~DataType() = default;

 private:
  TypeTraits traits_;
  ElementLayout layout_;
};

// Each function returns the only instance of a type, and is defined in that type's folder.
const DataType& string_type();
const DataType& hash_type();
const DataType& set_type();
const DataType& sorted_set_type();
const DataType& list_type();
const DataType& hyperloglog_type();
const DataType& stream_type();
const DataType& chunk_type();
const DataType& counter_type();

/// All data types. A type must be listed here for data_type() to find it.
inline constexpr std::array kDataTypes = {
    string_type,      hash_type,   set_type,   sorted_set_type, list_type,
    hyperloglog_type, stream_type, chunk_type, counter_type,
};

/// Returns the type with this tag. A tag that this release does not know yields a type named
/// "unknown".
[[nodiscard]] const DataType& data_type(uint8_t tag);

/// Returns whether and how an operation of any kind can do without the partition's leader.
[[nodiscard]] LeaderlessMode leaderless_mode(const Operation& operation);

/// Returns a SET in the form that it has in a keyspace with mergeable counters, where it must read
/// the increments first. Returns nullopt for any other operation.
[[nodiscard]] std::optional<Operation> as_counter_write(const Operation& operation);

}  // namespace kindred::types
