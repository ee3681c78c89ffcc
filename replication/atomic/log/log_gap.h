#pragma once

#include <bitset>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <utility>

#include "replication/atomic/log/log_context.h"
#include "replication/atomic/log/log_record.h"

namespace kindred::atomic {

/// Marks a replica that has skipped log entries, until it has merged the keys of a majority. The
/// leader drops an entry only after a majority has applied it, so that merge finds every skipped
/// write. The mark is stored with the log.
///
/// A read may rely on this replica for a write that it had stored and then dropped unapplied. While
/// the mark lasts, the keys of such writes are suspect, and are verified before each read.
class LogGap {
 public:
  /// The progress of verify() for one read.
  struct Check {
    bool is_done = false;
    uint64_t start_at_us = 0;
  };

  LogGap(LogContext& context, uint16_t group) : context_(context), group_(group) {}

  const GapMark& mark() const { return mark_; }
  bool is_open() const { return mark_ != GapMark{}; }
  /// Adopts the stored mark. It names no keys, so all are suspect if any write was dropped.
  void restore(const GapMark& mark);
  /// Sets or extends the mark. Earlier merges no longer count.
  void open(const GapMark& mark);
  /// Makes the keys of `effects` suspect. The caller must also call open().
  void suspect(std::span<const KeyEffect> effects);
  bool is_suspect(uint64_t key_hash) const { return suspects_[key_hash % suspects_.size()]; }

  /// Reconciles a key with a majority, and returns true once that is done or no longer needed. The
  /// log must be committed up to the mark's end.
  [[nodiscard]] bool verify(const KeyRef& key, const std::shared_ptr<Check>& check, Now now);
  /// Starts the next round of anti-entropy, preferably with `leader`, or removes the mark if no
  /// more rounds are needed. The log must be committed up to the mark's end.
  void synchronise(NodeId leader, Now now);

 private:
  void exchange(uint16_t partition, NodeId leader, Now now);

  LogContext& context_;
  const uint16_t group_;
  GapMark mark_;
  std::bitset<4096> suspects_;  // Indexed by key hash. A collision costs one needless check.
  std::set<std::pair<uint16_t, NodeId>> merged_;  // The partition and peer of each exchange.
  uint64_t openings_ = 0;
  uint32_t failed_rounds_ = 0;
  size_t running_ = 0;  // The exchanges of the current round that have not ended.
  bool has_round_failed_ = false;
  uint64_t exchange_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
