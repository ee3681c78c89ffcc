#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "replication/atomic/log_context.h"

namespace kindred {

/// The keys whose prepare records a lagging replica has truncated without seeing their outcome. A
/// quorum read that is in progress may depend on this replica for the transaction, so the replica
/// merges such a key from a majority before it answers. Later reads find the outcome at a majority,
/// so the keys are forgotten after two request timeouts.
class SkippedPrepares {
 public:
  SkippedPrepares(LogContext& context, uint16_t partition)
      : context_(context), partition_(partition) {}

  /// The record was resolved or logged again at or before the index `through`.
  void add(const PrepareRecord& record, LogIndex through, Now now);
  bool contains(uint64_t key_hash) const { return keys_.contains(key_hash); }
  std::vector<TransactionId> transactions_on(uint64_t key_hash) const;
  /// Starts the merge of the key if the log has caught up. Returns whether a read still has to wait
  /// for this transaction.
  [[nodiscard]] bool repair(uint64_t key_hash, const TransactionId& id, LogIndex committed,
                            Now now);
  void expire(Now now);
  bool empty() const { return keys_.empty(); }

 private:
  struct Key {
    KeyHolder name;
    TransactionId transaction;
    LogIndex through = 0;
    uint64_t expires_us = 0;
    uint64_t merge_at_us = 0;
    CallbackGuard guard = {};
  };

  LogContext& context_;
  const uint16_t partition_;
  std::multimap<uint64_t, Key> keys_;  // by hash
};

}  // namespace kindred
