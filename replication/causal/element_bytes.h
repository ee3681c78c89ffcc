#pragma once

#include <cstdint>
#include <string_view>

#include "replication/causal/state.h"

// The only code that knows how named elements, TTL records and counter records are stored
// (docs/design/formats.md). It is in this module because a merge may have to convert an element,
// and because whether a hash field has expired depends on the other siblings with its name.
// Decoding tolerates any bytes.

namespace kindred {

/// A hash field and its value, a sorted set member and its score, or a set or list element with an
/// empty value. The views point into the Sibling object that stores the element.
struct NamedElement {
  std::string_view name;
  std::string_view value;
  /// The timestamp of the write that first added a hash field or set member, which orders small
  /// collections. It is stored only with an element that has been overwritten. For other elements
  /// it is 0, until types::newest_elements() takes it from the dot.
  Stamp position = 0;
  const Sibling* stored = nullptr;  // Set by decode_element().
};

/// The fields that the elements of a type have.
enum class ElementLayout : uint8_t {
  kOpaque,        // The stored bytes are the name.
  kName,          // A name and an optional position.
  kNameAndValue,  // A name, a value and an optional position.
  kScoreAndName,  // A value of eight bytes and a name.
};

/// The bytes that a stored position adds to an element.
inline constexpr size_t kPositionFieldBytes = 16;

/// A TTL record or counter record yields its element's name and an empty value.
[[nodiscard]] NamedElement decode_element(ElementLayout layout, const Sibling& stored);
[[nodiscard]] Value encode_element(ElementLayout layout, const NamedElement& element);

/// Returns a hash field's name from one of its versions or TTL records.
[[nodiscard]] inline std::string_view field_name_of(const Sibling& sibling) {
  return decode_element(ElementLayout::kNameAndValue, sibling).name;
}

/// The contents of a TTL record (see field_ttl.h). A stored timestamp of 0 stands for that of the
/// record's own dot.
struct FieldTtl {
  uint64_t expire_at_ms = 0;  // Unix milliseconds on the cluster clock, or 0 after HPERSIST.
  Stamp set_at = 0;           // When a client set this TTL. The latest of a field's records wins.
  Stamp applies_through = 0;  // A version of the field that is newer than this has no TTL.
};

[[nodiscard]] bool is_ttl_record(const Sibling& sibling);
/// Requires is_ttl_record().
[[nodiscard]] FieldTtl decode_ttl_record(const Sibling& record);
/// The caller assigns the record's dot later, which must be higher than the field's.
[[nodiscard]] Sibling new_ttl_record(std::string_view name, const FieldTtl& ttl);

/// The kinds of counter record (see counter.h). Among the last three, a later kind takes
/// precedence.
enum class CounterRecord : uint8_t {
  kFolded,      // The increments of retired actors.
  kIncrements,  // The increments of the record's own actor.
  kRenewal,     // The increments that a TTL change has seen.
  kReset,       // The increments that a SET or deletion has seen.
};

struct CounterRecordBytes {
  std::string_view name;
  CounterRecord kind = CounterRecord::kReset;
  std::string_view spans = {};
};

/// A counter record in a hash or sorted set starts with these bytes. They are neither the length of
/// a name nor a score, because they would be about 4 GB or NaN.
inline constexpr std::string_view kCounterRecordTag = "\xffKcn\xf5\x9d\xf8\x7f";

[[nodiscard]] inline bool is_counter_record(const Sibling& sibling) {
  return sibling.type == kTypeCounter ||
         ((sibling.type == kTypeHash || sibling.type == kTypeSortedSet) &&
          sibling.value.bytes().starts_with(kCounterRecordTag));
}
/// Requires is_counter_record(). The views point into the record.
[[nodiscard]] CounterRecordBytes decode_counter_record(const Sibling& record);
[[nodiscard]] inline bool is_counter_reset(const Sibling& sibling) {
  return is_counter_record(sibling) && decode_counter_record(sibling).kind == CounterRecord::kReset;
}
/// Requires is_counter_record(). Returns false for a record that only modifies those of others.
[[nodiscard]] inline bool has_increments(const Sibling& record) {
  const CounterRecord kind = decode_counter_record(record).kind;
  return kind == CounterRecord::kIncrements || kind == CounterRecord::kRenewal;
}
/// `type` is kTypeCounter, kTypeHash or kTypeSortedSet. The caller assigns the dot later.
[[nodiscard]] Sibling new_counter_record(uint8_t type, const CounterRecordBytes& contents);

}  // namespace kindred
