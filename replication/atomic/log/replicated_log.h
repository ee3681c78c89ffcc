#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <span>
#include <vector>

#include "replication/causal/clock.h"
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
Stamp horizon_of(const LogEntry& entry);

/// An index of the records in a log's committed entries that truncation must not lose: the commit
/// decisions, the prepare records of transactions that have not ended yet, and the replies to
/// blocking commands that their nodes may not have received.
class TransactionRecords {
 public:
  /// The most recent occurrence of a record in the log, which may contain it more than once.
  template <typename Record>
  struct Logged {
    SharedEntry entry;
    const Record* record = nullptr;  // Points into `entry`, which keeps it alive.

    LogIndex index() const { return entry->position.index; }
  };

  void add(const SharedEntry& committed);
  /// Forgets the records in the entries up to `index`, which have been truncated.
  void drop_through(LogIndex index);

  const std::map<TransactionId, Logged<PrepareRecord>>& prepared() const { return prepared_; }
  const std::map<TransactionId, Logged<DecisionRecord>>& decisions() const { return decisions_; }
  const std::map<RequestId, Logged<LoggedReply>>& kept_replies() const { return kept_replies_; }
  void release_reply(const RequestId& id) { kept_replies_.erase(id); }
  /// Returns true if there are no records of two-phase commit.
  bool empty() const { return prepared_.empty() && decisions_.empty(); }

 private:
  std::map<TransactionId, Logged<PrepareRecord>> prepared_;
  std::map<TransactionId, Logged<DecisionRecord>> decisions_;
  std::map<RequestId, Logged<LoggedReply>> kept_replies_;
  LogIndex dropped_through_ = 0;
};

/// Prevents retried requests from taking effect twice. It remembers the replies to committed
/// requests, even after the log is truncated.
class RequestHistory {
 public:
  void add(std::span<const LoggedReply> replies, Now now);
  void forget(Stamp through) { horizon_ = std::max(horizon_, through); }
  /// Forgets the requests that are too old to be retried.
  void expire(Now now);

  /// Returns the request's encoded result, or null if it is not recorded. The pointer is valid
  /// until the history changes.
  const Value* find(const RequestId& request) const;
  /// Returns true if the node that sent the request has reported that it will not retry it.
  bool is_finished(const RequestId& request) const;
  /// Returns the sequence number up to which an executed request may have been forgotten.
  Stamp horizon() const { return horizon_; }

  std::vector<LoggedReply> replies() const;

 private:
  struct Source {
    Stamp finished_below = 0;
    uint64_t used_us = 0;
    std::map<Stamp, Value> outcomes;  // The encoded results, indexed by request sequence number.
  };

  std::map<uint64_t, Source> sources_;
  Stamp horizon_ = 0;
};

inline constexpr size_t kFragmentedRecordBytesMax = UINT32_MAX / 2;

/// Joins the records of large writes, which a log holds in pieces (see Fragment).
class FragmentAssembler {
 public:
  /// Takes the log's next entry, and returns it with complete records. A record stays empty if any
  /// of its pieces is missing.
  [[nodiscard]] SharedEntry assemble(SharedEntry entry);

 private:
  void take_fragment(const Fragment& fragment);
  SharedEntry with_assembled_records(const LogEntry& entry);

  /// The complete records of the current run of fragments, and the incomplete one.
  std::deque<Value> assembled_;
  boost::intrusive_ptr<ByteBlock> partial_;
  size_t partial_bytes_ = 0;
};

}  // namespace kindred::atomic
