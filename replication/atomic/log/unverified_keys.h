#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// Tracks the keys for which this replica may lack a committed write, because the leader truncated
/// its log before this replica learned the write's outcome. Such a write belongs to a prepared
/// transaction, or to a log entry that this replica stored and then had to discard.
///
/// A read may rely on this replica to report the write, so the replica reconciles the key with a
/// majority before it answers. Keys are forgotten after two request timeouts, which lets the reads
/// in progress finish and gives anti-entropy time to fetch the write.
class UnverifiedKeys {
 public:
  UnverifiedKeys(LogContext& context, uint16_t partition)
      : context_(context), partition_(partition) {}

  /// Tracks the keys that `effects` write. `id` is their transaction, or TransactionId{} for a
  /// discarded log entry. The keys can be repaired once the log is committed up to `through`.
  void add(const TransactionId& id, std::span<const KeyEffect> effects, LogIndex through, Now now);
  bool contains(uint64_t key_hash) const { return keys_.contains(key_hash); }
  std::vector<TransactionId> transactions_on(uint64_t key_hash) const;
  /// Starts reconciling the key with a majority, once this replica's log has caught up. Returns
  /// true if a read of the key must still wait for the write that was added under `id`.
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
    uint64_t repair_at_us = 0;
    CallbackGuard guard = {};
  };

  LogContext& context_;
  const uint16_t partition_;
  std::multimap<uint64_t, Key> keys_;  // The tracked keys, indexed by key hash.
};

}  // namespace kindred::atomic
