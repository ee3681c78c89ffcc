#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "replication/ports/log_entry.h"

namespace kindred {

/// The tail of a partition's log in memory. It maintains base <= committed <= last, and it never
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

  /// `index` must be after the base and at most last().
  const SharedEntry& at(LogIndex index) const;
  /// `index` may also be that of the base.
  LogPosition position_of(LogIndex index) const;
  /// Whether this is the position of the base or of an entry.
  bool contains(const LogPosition& position) const;
  std::vector<SharedEntry> entries_after(LogIndex index) const;

  /// The entry must continue the log.
  void append(SharedEntry entry);
  /// Removes the uncommitted entries from `index` on.
  void discard_from(LogIndex index);
  /// Commits one more entry and returns it.
  const SharedEntry& commit_next();
  /// Moves the base forward over committed entries.
  void truncate_through(LogIndex index);

 private:
  LogBase base_;
  std::deque<SharedEntry> entries_;
  LogIndex committed_ = 0;
  size_t bytes_ = 0;
};

/// Whether the entry directly follows the one at `previous`.
bool follows(const LogEntry& entry, const LogPosition& previous);
/// Whether the entries follow `previous` and each other, and none is of a term after `term`.
bool is_chain(LogPosition previous, std::span<const SharedEntry> entries, Term term);
/// The effect on the key among sorted effects, or null.
const KeyEffect* find_effect(std::span<const KeyEffect> effects, const KeyRef& key);
/// Whether the entry has an effect on the key, or prepares one.
bool mentions(const LogEntry& entry, const KeyRef& key);
bool mentions_any(const LogEntry& entry, const std::function<bool(const KeyRef&)>& matches);
/// What a replica no longer knows if it forgets the entry.
HistoryHorizon horizon_of(const LogEntry& entry);

}  // namespace kindred
