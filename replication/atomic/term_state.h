#pragma once

#include <cstdint>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"
#include "replication/atomic/working_set.h"

namespace kindred {

/// What the next entry will hold besides the changes of the working set and the replies.
struct OpenBatch {
  size_t operations = 0;
  size_t bytes = 0;
  std::vector<PrepareRecord> prepared;
  std::vector<TransactionId> resolved;
  std::vector<KeyEffect> committed;  // the effects of the resolved transactions that commit
  std::vector<DecisionRecord> decisions;
  bool must_sync = false;

  /// The limits bound the size of an entry and the time for which a partition occupies its worker.
  bool is_full() const {
    constexpr size_t kOperationsMax = 2048;
    constexpr size_t kBytesTarget = size_t{512} << 10;
    return operations >= kOperationsMax || bytes >= kBytesTarget;
  }
  bool has_records() const { return !prepared.empty() || !resolved.empty() || !decisions.empty(); }
};

/// The state that the parts of an Executor share. It lives for one term of one partition.
class TermState {
 public:
  /// Keys expire by a clock that starts at `time_ms` or later.
  TermState(LogContext& shared, PartitionLog& partition_log, KeyChecks::IsEligible has_promised,
            uint64_t time_ms);

  uint16_t partition() const { return log.partition(); }
  void wake() { context.wake(partition()); }
  /// The index that the open batch will have if it is logged.
  LogIndex open_index() const { return log.entries().last().index + 1; }
  /// Returns the time by which keys expire.
  MutationTime advance_time(Now now, uint64_t at_least_ms = 0);
  /// The rules and the next timestamp for an operation on `key`.
  StagingContext staging_for(const KeyRef& key, const MutationTime& time) const;
  /// Returns a unique age for a request that is about to take its first lock.
  LockAge age_for(const ExecuteRequest& request, Now now);
  /// A number that no other term or node is likely to use.
  uint64_t next_number();
  /// The outcome of a request whose key could not be loaded.
  Outcome load_failure() const;

  LogContext& context;
  ShardCore& core;
  PartitionLog& log;
  WorkingSet working_set;
  OpenBatch batch;
  uint64_t procedure_wakes = 0;  // counts the calls of Shard::wake_procedure()

 private:
  const Resolve resolve_;
  uint64_t time_ms_;
  uint64_t ages_ = 0;
  uint64_t last_number_ = 0;
};

}  // namespace kindred
