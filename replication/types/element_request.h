#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::types {

/// A command on a collection, in the form that is sent to a replica for execution. Types share
/// request kinds: for example, HSET and SADD are both kPut.
struct ElementRequest {
  /// The numbers are sent to peers and must not change. Reads are below kPut, and writes are not.
  enum class What : uint8_t {
    // Reads. Lists of results are encoded by ItemWriter, and numbers go in Outcome::integer.
    kFind = 1,    // Returns the value of each named element. Set members have empty values.
    kAll,         // Returns all elements: each name, and its value if the type has values.
    kCount,       // Returns the number of elements.
    kPick,        // Returns `integer` random elements. A negative count allows repetitions.
    kPage,        // Scans from `cursor`. Returns the next cursor and about `integer` elements.
    kRange,       // Takes a SortedRange and returns the members in it.
    kRangeCount,  // Takes a SortedRange and counts the members in it.
    kRank,  // Returns a member's rank (descending if `cursor` is 1) and, if `integer` is 1, score.
    // List reads. As in Redis, negative indexes count from the tail.
    kListRange,  // LRANGE. Returns the elements from index `integer` to index `cursor`.
    kListFind,   // LPOS. Takes the element, COUNT and MAXLEN, with RANK in `integer`.
    kListEnd,    // Returns the element at the ListEnd given by `cursor`.
    // Stream reads (see stream_requests.h). Entry ids are encoded by bytes_of(), and a negative
    // result is a `StreamError`. Requests for a consumer group take the key's name as their first
    // argument, only so that the reply can mention it.
    kEntries = 13,  // Returns the entries between two ids, at most `integer` unless that is 0.
    kExistence,     // Checks that the stream exists, and also the group if one is given.
    /// XINFO. Returns a StreamReport with the StreamDetail in `cursor`, the first `integer` entries
    /// (all if `integer` is 0) and the last entry.
    kStreamParts,
    kPendingEntries,  // XPENDING. Takes the key, the group and an optional PendingRange.
    kGeoSearch = 24,  // Takes a GeoSearch. See `run_geo_search()`.
    /// HPEXPIRETIME. Takes field names, and returns encode_field_numbers() of each field's expiry
    /// time or field_result (see hash/field_requests.h).
    kFieldExpiries = 26,
    kLengths = 30,  // Like kFind, but returns the length of each value, in decimal.
    // Writes.
    kPut = 32,     // Sets the given elements and returns how many are new.
    kPutIfAbsent,  // HSETNX. Takes a name and a value.
    /// Removes the named elements and returns how many existed. The outcome's `has_value` is set if
    /// the removal emptied the collection.
    kRemove,
    kIncrement,         // HINCRBY. Adds `integer` to the named field and returns the sum.
    kIncrementByFloat,  // HINCRBYFLOAT. Takes a name and an increment as text.
    kTake,              // SPOP. Removes and returns `integer` random elements.
    kReplace,           // Replaces the key, whatever its type, with the given elements.
    kAddScored,         // ZADD. Takes score-member pairs. See add_scored().
    kTakeRange,         // Removes and returns the members in a SortedRange.
    /// DPUT FIELD. Takes a field name and a value, and replaces the versions of the field that the
    /// client has seen according to its context token.
    kPutVersion,
    kRemoveVersion,  // DDEL FIELD. Removes the versions of the field that the client has seen.
    // List writes. They return the new length unless noted otherwise.
    kPush,  // Pushes the arguments in order. `cursor` holds push_flag bits.
    kPop,  // Pops `integer` elements from the ListEnd in `cursor`, and also returns the old length.
    /// LSET at index `integer`. The outcome's `applied` is false if the index is out of range.
    kSetAt,
    /// LINSERT. Takes the pivot and the element, and returns -1 if the pivot is not found. Bit 0 of
    /// `cursor` means AFTER. The next 32 bits are a random number that keeps concurrent insertions
    /// distinct.
    kInsertAt,
    kRemoveEqual,  // LREM with the count in `integer`. Returns the number removed.
    kTrim,         // LTRIM. Keeps the elements from index `integer` to index `cursor`.
    // Stream writes.
    kAddEntry = 50,  // XADD. Takes an id, a StreamTrim and the fields. Returns the id.
    kTrimEntries,    // XTRIM. Takes a StreamTrim and returns the number removed.
    kRemoveEntries,  // XDEL. Takes ids and returns the number removed.
    kSetLastId,      // XSETID. Takes a `StreamSetIdArgs`.
    /// XGROUP CREATE. Takes the key, group and last id, with ENTRIESREAD in `integer`.
    kCreateGroup,
    kSetGroupId,      // XGROUP SETID. Takes the same arguments as kCreateGroup.
    kDestroyGroup,    // XGROUP DESTROY. Takes the key and group.
    kCreateConsumer,  // XGROUP CREATECONSUMER. Takes the key, group and consumer.
    /// XGROUP DELCONSUMER. Takes the key, group and consumer, and returns how many pending entries
    /// the consumer had.
    kDeleteConsumer,
    kReadGroup,    // XREADGROUP. Takes the key, group, consumer and an id unless it is ">".
    kAcknowledge,  // XACK. Takes the key, group and ids. Returns how many were pending.
    kClaim,        // XCLAIM. Takes the key, group, consumer, a StreamClaim and ids.
    /// XAUTOCLAIM. Takes kClaim's arguments without ids. Returns a cursor, entries and deleted ids.
    kClaimNext,
    // HyperLogLog writes. They return 1 if the key changed, 0 if not, or a `HyperLogLogError`.
    kAddHashed = 70,  // PFADD. Takes the elements to count.
    kMergeHashed,     // PFMERGE. Takes the encoded source HyperLogLogs.
    // Writes of hash field TTLs (see hash/field_requests.h). `integer` is an expiry time,
    // kNoFieldTtl or kKeepFieldTtl, and `cursor` holds field_flag bits. Outcome::integer has
    // field_change bits.
    /// HPEXPIREAT and HPERSIST. Takes names, and returns encode_field_numbers() of field_results.
    kExpireFields = 72,
    kGetAndExpireFields,  // HGETEX, and HGETDEL with the time 0. Returns values as kFind does.
    kSetFields,           // HSETEX. Takes pairs of a name and a value.
    /// Removes some of the fields that expired at or before `integer`. Nodes send it by themselves.
    kRemoveExpiredFields,
    /// XDELEX and XACKDEL. Takes the key, the group that acknowledges and ids. Returns one
    /// EntryDeletion byte for each id, and the number of deleted entries.
    kDeleteEntries = 80,
  };
  What what = What::kAll;
  /// The expected type. For DPUT and DDEL, kTypeString means whichever type the key has.
  uint8_t type = kTypeHash;
  int64_t integer = 0;
  uint64_t cursor = 0;  // A scan cursor, random seed, index or option bits, depending on `what`.
  std::vector<std::string_view> arguments = {};
  /// A request whose arguments multiply its reply or its writes fails with kRequestTooLarge instead
  /// of using more memory than this, not counting its largest element.
  uint64_t reply_bytes_max = uint64_t{64} << 20;
  /// For a pop from the first non-empty of several keys, the stored keys that precede this one. If
  /// one in the same log group has elements, the leader pops nothing and sets Outcome::is_answered.
  std::vector<KeyRef> priority_keys = {};

  bool writes() const { return what >= What::kPut; }
  /// Returns whether the request is a DPUT or DDEL on a field.
  static bool is_versioned_write(What what) {
    return what == What::kPutVersion || what == What::kRemoveVersion;
  }
};

/// Returns the request for everything that kReplace needs to recreate a collection of this type.
[[nodiscard]] ElementRequest contents_request(uint8_t type);

/// These convert a request to and from Operation::value. Decoding returns false for malformed
/// input. The decoded arguments point into `bytes`.
[[nodiscard]] std::string encode_request(const ElementRequest& request);
[[nodiscard]] bool decode_request(std::string_view bytes, ElementRequest* request);
/// Returns whether the bytes encode an ElementRequest instead of a `StringQuery`.
[[nodiscard]] bool is_element_request(std::string_view bytes);

/// The header fields of an encoded write request, which can be read without decoding its arguments.
struct ElementWriteHead {
  ElementRequest::What what = ElementRequest::What::kPut;
  uint8_t type = kTypeHash;
  uint64_t cursor = 0;
  uint32_t arguments = 0;
  int64_t integer = 0;

  /// Returns whether the write needs its own dot (write id) instead of being combined with other
  /// writes. DPUT and DDEL do, because they return that id in the client's context token.
  bool needs_own_dot() const { return ElementRequest::is_versioned_write(what); }
};
/// Returns the request header, or nullopt if the operation is not a collection write.
[[nodiscard]] std::optional<ElementWriteHead> element_write_of(const Operation& operation);

/// For a DPUT or DDEL on a field, sets the context token that is returned to the client. It covers
/// the versions that the client had already seen, plus this write. Does nothing for other
/// operations.
void set_field_reply_context(const Operation& operation, Outcome* outcome);

/// Encodes a list of reply items, each of which is a byte string or missing (nil).
class ItemWriter {
 public:
  void add(std::string_view item);
  void add_missing();
  size_t size() const { return bytes_.size(); }
  std::string_view bytes() const { return bytes_; }
  /// Returns the encoded items as an owned value and empties the writer.
  Value take() { return Value::taken(std::exchange(bytes_, {})); }

 private:
  std::string bytes_;
};

class ItemReader {
 public:
  explicit ItemReader(std::string_view bytes) : rest_(bytes) {}
  /// Returns the number of remaining items, or 0 if they are malformed.
  size_t count() const;
  /// Returns the next item, or nullopt for a nil item. At least one item must remain.
  std::optional<std::string_view> next();

 private:
  std::string_view rest_;
};

}  // namespace kindred::types
