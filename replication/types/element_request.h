#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred {

/// What a command does with the elements of a key, worked out where they lie. HSET and SADD are the
/// same here: a set's elements have no value.
struct ElementRequest {
  enum class What : uint8_t {
    // Reads. The answers are items (ItemReader), but for kCount.
    kFind = 1,  // of each name its value, of a set's member an empty one; missing ones are missing
    kAll,       // name, and of a hash value, of each element
    kCount,     // `integer`
    kPick,   // as kAll, of `integer` elements at random; fewer than zero: the same may come again
    kPage,   // the next cursor, then as kAll, about `integer` elements from `cursor` on
    kRange,  // as kAll, those of a SortedRange, which is the argument, in its order
    kRangeCount,  // of the same, `integer`
    kRank,        // member: `integer`, and has_value; from the highest on where `cursor` is 1
    // Reads of lists. Places are counted from 0, or from -1 backwards; an end is a ListEnd.
    kListRange,  // elements from place `integer` to `cursor`
    kListFind,  // element, how many (0: all), among how many (0: all): places of those equal to it;
                // `integer`: from the which one on, below 0 from the end on
    kListEnd,   // the element at the end `cursor`
    // Of streams (stream_requests.h); `integer` may tell a StreamFlaw. Ids are as bytes_of() has
    // them.
    // Those on a group begin with the key, which is for the reply alone.
    kEntries = 13,    // lowest and highest id: id and fields of each, `integer` at most; 0: all
    kExistence,       // nothing, or a group: `integer` is 0 where it is there
    kStreamParts,     // as kAll, but of the entries the first `integer`, and the last; 0: all
    kPendingEntries,  // key, group, and a PendingRange or nothing: tell_pending()
    kGeoSearch = 24,  // a GeoSearch, which is the argument: tell_places()
    // Writes.
    kPut = 32,          // name, and of a hash value, ...; `integer`: how many are new
    kPutIfAbsent,       // name, value; `applied`
    kRemove,            // names; `integer`: how many there were; has_value: none is left
    kIncrement,         // name; `integer`: by how much, and the result
    kIncrementByFloat,  // name, amount as text; `value`: the result
    kTake,              // as kPick, and removes them
    kReplace,           // as kPut, and nothing else is left, of whatever type; `integer`: how many
    kAddScored,         // score, member, ...: add_scored()
    kTakeRange,         // as kRange, and removes them; `integer`: how many
    kPutVersion,        // name, value; takes the place of what the operation's context covers
    kRemoveVersion,     // name; removes that (DPUT and DDEL of a field). Each goes alone
    // Writes of lists. `integer` answers how long the list is, where nothing else is said.
    kPush,   // elements, one after the other; `cursor`: push_flag
    kPop,    // `integer` elements from the end `cursor` on; `integer`: how many there were before
    kSetAt,  // element, at place `integer`; not `applied` where there is none
    kInsertAt,     // pivot, element; `cursor`: ListEnd of the pivot's side, and 32 bits by chance
                   // above
                   // it; `integer`: -1 where there is no pivot
    kRemoveEqual,  // element; `integer` of them, below 0 from the end on, 0: all; and how many
    kTrim,         // leaves those from place `integer` to `cursor`
    // To streams.
    kAddEntry = 50,   // id, StreamTrim, fields as items: the id
    kTrimEntries,     // StreamTrim: how many went
    kRemoveEntries,   // ids: how many there were
    kSetLastId,       // StreamFiguresGiven
    kCreateGroup,     // key, group, last id; `integer`: entries read
    kSetGroupId,      // the same
    kDestroyGroup,    // key, group
    kCreateConsumer,  // key, group, consumer
    kDeleteConsumer,  // key, group, consumer: how many entries it had pending
    kReadGroup,       // key, group, consumer, and an id for what is pending above it: as kEntries
    kAcknowledge,     // key, group, ids: how many were pending
    kClaim,           // key, group, consumer, StreamClaim, ids: as kEntries
    kClaimNext,       // the same without ids: where to go on, entries, ids of those that are gone
    // Of a HyperLogLog. `integer`: 1 where it counts more than before, or a HyperLogLogFlaw.
    kAddHashed = 70,  // what is to be counted
    kMergeHashed,     // payloads of others
  };
  What what = What::kAll;
  uint8_t type = kTypeHash;  // of kPutVersion, kRemoveVersion: kTypeString, that of the key
  int64_t integer = 0;
  uint64_t cursor = 0;  // kPage; of kPick and kTake the number from which chance grows; options
  std::vector<std::string_view> arguments = {};

  bool writes() const { return what >= What::kPut; }
  /// It names versions of a field, as DPUT and DDEL do.
  static bool is_of_versions(What what) {
    return what == What::kPutVersion || what == What::kRemoveVersion;
  }
};

/// Requests as an operation's value carries them. Decoding is false for anything malformed, and
/// the arguments then borrow `bytes`.
[[nodiscard]] std::string encode_request(const ElementRequest& request);
[[nodiscard]] bool decode_request(std::string_view bytes, ElementRequest* request);
/// Whether a read's value is such a request, and no question about a string.
[[nodiscard]] bool is_element_request(std::string_view bytes);
/// The type that it is meant for; kTypeString where it is none.
[[nodiscard]] uint8_t type_of_request(std::string_view bytes);

/// What is known of a write by a look at its first bytes.
struct ElementWriteHead {
  ElementRequest::What what = ElementRequest::What::kPut;
  uint8_t type = kTypeHash;
  uint64_t cursor = 0;
  uint32_t arguments = 0;

  /// Its outcome contains a context, so no other write may share its dot.
  bool goes_alone() const { return ElementRequest::is_of_versions(what); }
};
/// Nothing where the operation is no write of elements.
[[nodiscard]] std::optional<ElementWriteHead> element_write_of(const Operation& operation);

/// Whether it is a read that searches for places.
[[nodiscard]] bool is_place_search(const Operation& operation);

/// What DPUT and DDEL of a field answer: the context given, and the dot of what was written. Leaves
/// the outcome of any other operation as it is.
void tell_context_of_field(const Operation& operation, Outcome* outcome);

/// Items of an answer, each of them bytes or missing.
class ItemWriter {
 public:
  void add(std::string_view item);
  void add_missing();
  size_t size() const { return bytes_.size(); }
  std::string_view bytes() const { return bytes_; }
  /// Owned; nothing is left here.
  Value take() { return Value::taken(std::exchange(bytes_, {})); }

 private:
  std::string bytes_;
};

class ItemReader {
 public:
  explicit ItemReader(std::string_view bytes) : rest_(bytes) {}
  /// Items that are left. 0 also where the rest is malformed.
  size_t count() const;
  /// Nothing where the item is missing. There must be one.
  std::optional<std::string_view> next();

 private:
  std::string_view rest_;
};

}  // namespace kindred
