#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "replication/atomic/log_context.h"

namespace kindred {

/// Tracks the keys of prepared transactions whose commit or abort this replica missed because it
/// lagged behind the log's truncation. A quorum read in progress may rely on this replica to report
/// such a transaction's write, so the replica reconciles the key with a majority before it answers.
/// Later reads find the write on the other replicas, so keys are forgotten after two request
/// timeouts.
class SkippedPrepares {
 public:
  SkippedPrepares(LogContext& context, uint16_t partition)
      : context_(context), partition_(partition) {}

  /// Tracks the keys of a truncated prepare record. By log index `through`, the leader had either
  /// ended the transaction or appended the record again.
  void add(const PrepareRecord& record, LogIndex through, Now now);
  bool contains(uint64_t key_hash) const { return keys_.contains(key_hash); }
  std::vector<TransactionId> transactions_on(uint64_t key_hash) const;
  /// Starts reconciling the key with a majority, once this replica's log has caught up. Returns
  /// true if a read of the key must still wait for transaction `id`.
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
  std::multimap<uint64_t, Key> keys_;  // The tracked keys, indexed by key hash.
};

}  // namespace kindred
