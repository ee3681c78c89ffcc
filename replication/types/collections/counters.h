#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replication/causal/counter.h"
#include "replication/causal/field_ttl.h"
#include "replication/causal/write.h"

// Turns the records of mergeable counters into the ordinary strings, fields and scores that
// commands see. See docs/design/counters.md.

namespace kindred::types {

/// Returns the number in a string or a field, or in a score if `type` is kTypeSortedSet. Returns
/// nullopt unless the value is a finite number.
[[nodiscard]] std::optional<ExactSum> counter_number(uint8_t type, std::string_view value);
/// Formats a sum as INCRBYFLOAT does, except that an integer keeps all its digits.
[[nodiscard]] std::string counter_text(const ExactSum& sum);

/// Returns the string that clients see of a counter with unexpired increments.
[[nodiscard]] Value string_counter_value(const State& state, uint64_t now_ms);
/// Returns the increment that takes such a counter, or a missing key, to the number `value`.
[[nodiscard]] ExactSum string_counter_step(const State& state, std::string_view value,
                                           uint64_t now_ms);

/// Prepares a write that replaces or deletes a string, by resetting its increments if it has any.
/// For a DPUT or DDEL that has not `seen` them all, their sum stays as an ordinary version. This
/// uses up to two dots from `dot` on, and returns the next free one.
Dot after_counter_reset(State& state, Dot dot, const ClientContext* seen = nullptr,
                        uint64_t now_ms = 0);

/// The stored versions, TTL records and counter records of one field or member. It owns its data.
class NamedCounter {
 public:
  NamedCounter(uint8_t type, std::string_view name)
      : type_(type), name_(name), field_(type, name) {}

  /// Adds a sibling, in any order. `has_expired` says whether the key's TTL has expired it.
  void add(const Sibling& sibling, bool has_expired = false);

  std::span<const Sibling> stored() const { return {stored_.data(), stored_.size()}; }
  const Counter& counter() const { return *field_.counter(); }
  const ResolvedField& field() const { return field_; }

  /// Returns the element that clients see unless the field has expired, or nullopt if there is
  /// none. It has the dot of the newest sibling that it combines, and must not be stored under it.
  [[nodiscard]] std::optional<Sibling> shown(uint64_t now_ms) const;
  /// Returns a TTL record that gives shown() the field's TTL, if it has one.
  [[nodiscard]] std::optional<Sibling> shown_ttl(uint64_t now_ms) const;
  /// Returns the increment that takes the element to the finite number `value`.
  [[nodiscard]] ExactSum step_to(std::string_view value, uint64_t now_ms) const;

 private:
  const Sibling* live_base(uint64_t now_ms) const;

  uint8_t type_;
  std::string name_;
  Siblings stored_;
  ResolvedField field_;
  std::optional<Sibling> base_;  // The newest ordinary version that has not expired with the key.
  Dot newest_record_;            // Likewise, but of the counter records other than resets.
};

/// Returns a collection with ordinary elements in the place of its counters, and without what the
/// key's TTL has expired. Never store or merge the result.
[[nodiscard]] State with_counters_resolved(const State& state, uint64_t now_ms);

/// Applies Counter::detach() to a whole collection, and returns the changes.
[[nodiscard]] CounterEdit detach_counters(const State& state, uint64_t now_ms);

/// Rewrites the counters of a small collection for a TTL change, so that the sums which it has seen
/// outlive their writers' next records. Returns false and does nothing if there are too many.
bool copy_counters(State* state, uint64_t now_ms);

/// Returns the records that reset all counters of a collection of this type.
[[nodiscard]] Siblings counter_resets(const State& state, uint8_t type);

/// The value of an operation with Modification::kTidyCounters.
struct CounterFold {
  StableWrites stable;
  CausalContext gathered;  // The key must have these writes, or nothing is folded.
  std::string cursor;      // The primary key at which to continue in a paged collection.
};
[[nodiscard]] std::string encode_fold(const CounterFold& fold);
[[nodiscard]] std::optional<CounterFold> decode_fold(std::string_view bytes);

/// Applies Counter::fold() to the counters of a state, or of a part that has all versions of its
/// names. New records have no dots yet. Returns whether anything has changed.
bool fold_counters(const StableWrites& stable, State* state, uint64_t now_ms);

}  // namespace kindred::types
