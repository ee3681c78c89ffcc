#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/function_ref.h"
#include "replication/causal/element_bytes.h"
#include "replication/causal/state.h"
#include "replication/types/collections/counters.h"
#include "replication/types/integers.h"

namespace kindred::types {

class Collection;
class DataType;
class Elements;

using Element = NamedElement;
/// Receives an element, whose views are valid only during the call.
using ElementVisitor = FunctionRef<void(const Element&)>;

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

/// The two orders of a collection. See DataType::primary_key() and DataType::secondary_key().
enum class Index : uint8_t { kPrimary, kSecondary };

/// Consecutive elements of an index, without the versions that a newer concurrent version hides. It
/// suits indexes in which all elements have different keys. A search takes O(log N), but counting
/// needs a scan if has_hidden_versions(). The object must not outlive its Elements.
class ElementRange {
 public:
  /// Receives one element, which is valid only during the call, and returns false to stop.
  using Visitor = FunctionRef<bool(const Sibling&)>;

  bool empty() const { return ranks_.count == 0; }
  [[nodiscard]] size_t count() const;
  bool has_hidden_versions() const;

  /// These return the part whose keys are not below `key`, or are below it.
  [[nodiscard]] ElementRange from(std::string_view key) const;
  [[nodiscard]] ElementRange below(std::string_view key) const;
  /// These keep or leave out up to `wanted` elements at the start of the range, or at its end.
  [[nodiscard]] ElementRange take(size_t wanted, bool from_end = false) const;
  [[nodiscard]] ElementRange drop(size_t wanted, bool from_end = false) const;

  void visit(Visitor visitor, bool from_end = false) const;
  /// Visits all elements, decoded.
  void for_each(ElementVisitor visitor, bool from_end = false) const;
  /// Returns the element at an index below count().
  [[nodiscard]] Sibling at(size_t index) const;

 private:
  friend class Elements;

  ElementRange(const Elements& elements, Index index, IndexRange ranks)
      : elements_(&elements), index_(index), ranks_(ranks) {}

  /// Returns how many versions in the range have a key below `key`.
  size_t versions_below(std::string_view key) const;
  /// Returns how many versions the first or the last `wanted` elements have.
  size_t versions_of(size_t wanted, bool from_end) const;
  /// Like visit(), but includes the hidden versions, and reports which version starts an element.
  void visit_versions(FunctionRef<bool(const Sibling&, bool starts)> visitor, bool from_end) const;

  const Elements* elements_;
  Index index_;
  IndexRange ranks_;  // They include hidden versions, and never separate those of one element.
};

/// The live elements of a key, which is the one interface to collections of any size. If a name has
/// concurrent versions, the newest wins. A paged collection has two trees. A packed one acts as a
/// single leaf, which is sorted when a command first needs an order, so that operations take
/// O(N log N) even for adversarial names.
///
/// The state or collection must outlive the object, and must not change meanwhile. The methods may
/// throw pages::PageFault. Elements that they return are valid for as long as the object.
class Elements {
 public:
  Elements(const State& state, uint8_t type, uint64_t now_ms);
  /// The collection's expiry time must not have passed.
  Elements(const Collection& paged, uint64_t now_ms);
  Elements(const Elements&) = delete;
  Elements& operator=(const Elements&) = delete;

  const DataType& type() const { return type_; }
  /// Returns the size that clients see, as in HLEN or XLEN.
  [[nodiscard]] size_t size() const;
  /// These totals include hidden and expired versions, TTL records and markers.
  [[nodiscard]] size_t stored_versions() const;
  [[nodiscard]] uint64_t stored_bytes() const;
  [[nodiscard]] bool has_field_ttls() const;
  [[nodiscard]] bool has_counters() const;
  [[nodiscard]] bool is_counter(std::string_view name) const {
    return has_counters() && resolve(name).has_increments;
  }

  [[nodiscard]] std::optional<Element> find(std::string_view name) const;
  /// Visits all versions and TTL records of a name, the newest first, even if they have expired.
  /// A counter appears as one version. `visit` must not look up names itself.
  void visit_versions(std::string_view name,
                      FunctionRef<void(const Sibling&, bool is_alive)> visit) const;
  [[nodiscard]] ElementRange index(Index which) const;
  /// Decodes an element that a visitor has received, so that it remains valid after the call.
  [[nodiscard]] Element keep(const Sibling& element) const;

  /// Visits all elements, in the order of Redis if the collection is small.
  void visit(ElementVisitor visitor) const;
  /// Returns one element per name or, for a list, all elements in list order.
  [[nodiscard]] std::vector<Element> all() const;
  /// Returns a state with at least the live elements, and with counters as ordinary ones. For a
  /// paged collection this takes O(N).
  [[nodiscard]] const State& state() const;
  /// Returns null for a packed collection. Only shortcuts that avoid state() need to ask.
  const Collection* paged() const { return paged_; }

 protected:
  /// The stored siblings of a name, and how visit_versions() presents them if it has increments.
  struct ResolvedName {
    NamedCounter counter;
    bool has_increments = false;
    std::optional<Sibling> shown = {};
    std::optional<Sibling> shown_ttl = {};
    bool is_alive = false;
  };

  const ResolvedName& resolve(std::string_view name) const;
  uint64_t now_ms() const { return now_ms_; }

 private:
  friend class ElementRange;
  using Leaf = std::vector<const Sibling*>;

  const ExpiryTimes& expiry() const;
  const Leaf& leaf(Index which) const;
  void visit_stored(std::string_view name,
                    FunctionRef<void(const Sibling&, bool is_alive)> visit) const;

  const DataType& type_;
  const uint64_t now_ms_;
  const Collection* const paged_ = nullptr;
  const State* const state_ = nullptr;   // A packed collection as it is stored.
  mutable std::optional<State> loaded_;  // The result of state(), if it differs from that.
  mutable std::map<std::string, ResolvedName, std::less<>> resolved_;

  // For a paged collection: what has been read from its pages.
  /// An element is kept once, because a repeated lookup may have loaded another copy of its page.
  mutable std::map<Dot, Sibling> kept_;

  // For a packed collection: its indexes, each of which is built at its first use.
  mutable std::optional<ExpiryTimes> expiry_;
  mutable std::optional<Leaf> leaves_[2];
  /// All versions with their DataType::identity(). After many lookups they are sorted.
  mutable std::vector<std::pair<std::string_view, const Sibling*>> names_;
  mutable size_t lookups_ = 0;
};

/// Collects the changes that a command makes to a collection. The inherited methods continue to
/// show the elements as they were before. StagedKey applies the changes, and assigns dots (unique
/// write ids) to the new elements in the order in which they were added.
class ElementEditor : public Elements {
 public:
  using Elements::Elements;

  /// Adds an encoded element or TTL record, without removing anything.
  void add(Sibling element) { added_.push_back(std::move(element)); }
  /// Writes the elements and returns how many are new. If a name is repeated, the last value wins.
  size_t put(std::span<const Element> elements);

  /// Gives an element a value that the command has computed by adding to its old one, and keeps its
  /// TTL. Returns false and does nothing unless that is to be a mergeable increment.
  [[nodiscard]] bool put_increment(const Element& element);
  /// Gives the increments of a field, if it has any, an expiry time, or no TTL if that is 0.
  void renew_increments(std::string_view name, uint64_t expiry_ms);

  /// Removes one version or TTL record. Returns false if the command has already removed it.
  bool erase_version(const Sibling& version);
  /// Removes an element that was found in an index. Its hidden versions are removed too, so that
  /// they do not reappear.
  void erase(const Sibling& element);
  void erase(const ElementRange& range);
  /// Removes a name, and returns whether it existed and had not been removed yet. Expired versions
  /// are removed too, because a TTL change that has yet to arrive could revive them.
  bool erase(std::string_view name) { return erase_versions(name) != nullptr; }

  /// Returns the position that a new version of the element must store to keep its place in the
  /// order of insertion, or 0 if the collection does not keep that order.
  [[nodiscard]] Stamp inherited_position(const Sibling& element) const;

  const std::map<Dot, Sibling>& removed() const { return removed_; }
  Siblings& added() { return added_; }
  /// Forgets all changes.
  void discard();

  // StagedKey sets these before the edit.
  bool is_new_key = false;  // True if clients do not see the key.
  bool is_partial = false;  // True if the state was read from less than a quorum.
  Dot write;  // The writer, and a timestamp above all of the key's that no new dot is below.
  bool merges_counters = false;
  /// If not 0, the write also gives the collection this expiry time.
  uint64_t expire_at_ms = 0;

 private:
  /// Returns the newest live version that it has removed, or null.
  const Sibling* erase_versions(std::string_view name);
  void apply(const CounterEdit& edit, const NamedCounter& counter);

  std::map<Dot, Sibling> removed_;
  Siblings added_;
};

}  // namespace kindred::types
