#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "replication/atomic/log/log_context.h"
#include "replication/atomic/log/log_record.h"

namespace kindred::atomic {

/// Merges a group's partitions from the other replicas by anti-entropy, and remembers which
/// exchanges have succeeded. A replica that has skipped entries and a new leader both do this until
/// they hold the data of a majority.
class PartitionMerges {
 public:
  /// A failed exchange is repeated no sooner than `retry_us`, plus a round trip, after it began.
  PartitionMerges(LogContext& context, uint16_t group, uint64_t retry_us)
      : context_(context), group_(group), retry_us_(retry_us) {}

  /// Returns from how many peers the partition has been merged.
  size_t count(uint16_t partition) const;
  /// Returns true if the partition is merged from the peer, or that has failed `failures_max`
  /// times.
  bool has_ended(uint16_t partition, NodeId peer, uint32_t failures_max) const;
  bool is_running() const { return running_ != 0; }

  /// Starts exchanges until `wanted` are running with `peers`. It prefers the peers that have
  /// failed least, and then the earlier ones. The group is scheduled to run when the last exchange
  /// ends.
  void start(uint16_t partition, std::vector<NodeId> peers, size_t wanted, Now now);
  /// Makes the exchanges that have begun so far count for nothing.
  void restart() { ++round_; }

 private:
  struct Merge {
    bool is_running = false;
    uint64_t done_in = 0;  // The `round_` in which the last successful exchange began.
    uint32_t failures = 0;
    uint64_t retry_at_us = 0;
  };

  LogContext& context_;
  const uint16_t group_;
  const uint64_t retry_us_;
  std::unordered_map<uint16_t, std::map<NodeId, Merge>> merges_;
  uint64_t round_ = 1;
  size_t running_ = 0;
  CallbackGuard guard_;
};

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
  LogContext& context_;
  const uint16_t group_;
  GapMark mark_;
  std::bitset<4096> suspects_;  // Indexed by key hash. A collision costs one needless check.
  std::optional<PartitionMerges> merges_;  // It is set by synchronise().
  uint64_t exchange_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
