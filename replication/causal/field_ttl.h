#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/counter.h"
#include "replication/causal/element_bytes.h"
#include "replication/causal/state.h"

namespace kindred {

// The TTL of a hash field is stored in a separate element of the hash, a *TTL record*, which
// clients never see. See docs/design/types.md.

/// The expiry time of a *retired* field: one whose expiry has been announced, but which is kept in
/// case an unreachable replica has extended its TTL. It has passed on every clock. A
/// client cannot set it, because a time in the past deletes the field instead of being stored.
inline constexpr uint64_t kRetiredFieldMs = 2;
/// The expiry time of the empty string that replaces a key once a command has seen it expire.
inline constexpr uint64_t kEndedKeyMs = kRetiredFieldMs;

/// Determines the TTL of one field from its versions, TTL records and counter records, in any
/// order.
class ResolvedField {
 public:
  ResolvedField() = default;
  /// With this constructor, counter() is never null.
  ResolvedField(uint8_t type, std::string_view name) : counter_(std::in_place, type, name) {}

  /// `has_expired` says whether the key's TTL has expired the sibling.
  void add(const Sibling& sibling, bool has_expired = false);

  /// Returns the TTL that is in effect, or nullopt if there is no record or the field was
  /// overwritten since. It applies to all of the field's concurrent versions, whereas
  /// increments have their own TTLs.
  [[nodiscard]] std::optional<FieldTtl> ttl() const;
  /// Returns the expiry time, or 0 for none. Records whose field is gone count as retired.
  [[nodiscard]] uint64_t expire_at_ms() const;
  /// Returns the most recently set TTL of the versions and increments that have not expired.
  [[nodiscard]] CounterTtl current_ttl(uint64_t now_ms) const;
  bool has_versions() const { return newest_version_ != 0 || increments_end_ms() != kLongAgoMs; }
  bool is_alive(uint64_t now_ms) const {
    return has_versions() && (expire_at_ms() == 0 || expire_at_ms() > now_ms);
  }
  /// Returns the dot of the record that wins.
  const Dot& record() const { return record_; }
  /// Returns the combined records, even if they no longer apply.
  const FieldTtl& recorded() const { return ttl_; }
  const Counter* counter() const { return counter_ ? &*counter_ : nullptr; }
  /// Returns the TTL of the ordinary versions.
  [[nodiscard]] CounterTtl version_ttl() const;

 private:
  void add_version(const Sibling& sibling);
  /// Returns when the last increment expires, which is kLongAgoMs if there is none.
  uint64_t increments_end_ms() const;

  Stamp newest_version_ = 0;
  FieldTtl ttl_;
  Dot record_;
  std::optional<Counter> counter_;
};

/// Resolves each field of a state that has a TTL record, in O(N log N). The names point into the
/// values of those records.
class ResolvedFields {
 public:
  using Entry = std::pair<std::string_view, ResolvedField>;

  explicit ResolvedFields(const State& state);

  /// Returns null if the field has no TTL record.
  [[nodiscard]] const ResolvedField* find(std::string_view name) const;
  /// Returns the field's expiry time, or 0 for none.
  [[nodiscard]] uint64_t expire_at_ms(std::string_view name) const;
  const std::vector<Entry>& all() const { return fields_; }

 private:
  size_t index_of(std::string_view name) const;

  std::vector<Entry> fields_;  // Sorted by name.
};

}  // namespace kindred
