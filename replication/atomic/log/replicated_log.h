#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "replication/ports/log_entry.h"

namespace kindred::atomic {

/// The entries of a group's log that have not been truncated, held in memory. The base is the
/// position of the last truncated entry. The class maintains base <= committed <= last, and never
/// replaces a committed entry.
class ReplicatedLog {
 public:
  ReplicatedLog() = default;
  explicit ReplicatedLog(const LogBase& base) : base_(base), committed_(base.position.index) {}

  const LogBase& base() const { return base_; }
  LogPosition last() const { return empty() ? base_.position : entries_.back()->position; }
  LogPosition committed() const { return position_of(committed_); }
  bool has_uncommitted() const { return committed_ < last().index; }
  bool empty() const { return entries_.empty(); }
  size_t size() const { return entries_.size(); }
  size_t bytes() const { return bytes_; }

  /// Returns the entry at `index`, which must be after base() and at most last().
  const SharedEntry& at(LogIndex index) const;
  /// Returns the term and index of the entry at `index`, which may be the last truncated entry.
  LogPosition position_of(LogIndex index) const;
  /// Returns true if the term and index match an entry in the log or the last truncated entry.
  bool contains(const LogPosition& position) const;
  std::vector<SharedEntry> entries_after(LogIndex index) const;
  /// Returns the highest timestamp that an entry writes or prepares, or 0.
  Stamp highest_stamp() const;

  /// Appends an entry, which must directly follow last().
  void append(SharedEntry entry);
  /// Removes the uncommitted entries from `index` on.
  void discard_from(LogIndex index);
  /// Commits one more entry and returns it.
  const SharedEntry& commit_next();
  /// Returns the highest index up to `index` through which the log may be truncated. A run of
  /// fragments is dropped only as a whole, because its last entry cannot be applied without them.
  LogIndex truncation_point(LogIndex index) const;
  /// Drops the entries up to and including `index`, which must all be committed.
  void truncate_through(LogIndex index);

 private:
  LogBase base_;
  std::deque<SharedEntry> entries_;
  LogIndex committed_ = 0;
  size_t bytes_ = 0;
};

/// Whether the entry directly follows the one at `previous`.
bool follows(const LogEntry& entry, const LogPosition& previous);
/// Returns true if the entries form a gapless sequence after `previous`, and none has a term above
/// `term`.
bool is_chain(LogPosition previous, std::span<const SharedEntry> entries, Term term);
/// Returns the change to `key`, or null if there is none. `effects` must be sorted by key hash.
const KeyEffect* find_effect(std::span<const KeyEffect> effects, const KeyRef& key);
/// Returns true if the entry writes the key or prepares a transaction that writes it.
bool mentions(const LogEntry& entry, const KeyRef& key);
bool mentions_any(const LogEntry& entry, const std::function<bool(const KeyRef&)>& matches);
/// Calls `visit` with each key that the entry writes or prepares.
template <typename Visit>
void for_each_key(const LogEntry& entry, Visit visit) {
  for (const KeyEffect& effect : entry.effects) {
    visit(effect.key.ref());
  }
  for (const PrepareRecord& record : entry.prepared) {
    for (const KeyEffect& effect : record.effects) {
      visit(effect.key.ref());
    }
  }
}
/// Returns the highest request sequence number and SET timestamp that the entry records. A replica
/// that forgets the entry has an incomplete history up to those values.
HistoryHorizon horizon_of(const LogEntry& entry);

}  // namespace kindred::atomic
