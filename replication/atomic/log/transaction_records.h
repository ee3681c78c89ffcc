#pragma once

#include <map>

#include "replication/ports/log_entry.h"

namespace kindred::atomic {

/// An index of the two-phase commit records in a log's committed entries: the commit decisions, and
/// the prepare records of transactions that have not ended yet.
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
  bool empty() const { return prepared_.empty() && decisions_.empty(); }

 private:
  std::map<TransactionId, Logged<PrepareRecord>> prepared_;
  std::map<TransactionId, Logged<DecisionRecord>> decisions_;
  LogIndex dropped_through_ = 0;
};

}  // namespace kindred::atomic
