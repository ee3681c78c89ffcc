#pragma once

#include <map>

#include "replication/ports/log_entry.h"

namespace kindred {

/// Indexes the decisions and the unresolved prepare records in the committed part of a log's tail.
class TransactionRecords {
 public:
  /// The latest copy of a record.
  template <typename Record>
  struct Logged {
    SharedEntry entry;
    const Record* record = nullptr;  // in `entry`

    LogIndex index() const { return entry->position.index; }
  };

  void add(const SharedEntry& committed);
  /// Forgets the records up to a new base.
  void drop_through(LogIndex index);

  const std::map<TransactionId, Logged<PrepareRecord>>& prepared() const { return prepared_; }
  const std::map<TransactionId, Logged<DecisionRecord>>& decisions() const { return decisions_; }
  bool empty() const { return prepared_.empty() && decisions_.empty(); }

 private:
  std::map<TransactionId, Logged<PrepareRecord>> prepared_;
  std::map<TransactionId, Logged<DecisionRecord>> decisions_;
};

}  // namespace kindred
