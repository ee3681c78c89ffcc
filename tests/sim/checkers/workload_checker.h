#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "replication/causal/state.h"
#include "replication/types/hll/hyperloglog.h"
#include "tests/sim/checkers/bank_checker.h"
#include "tests/sim/checkers/cart_checker.h"
#include "tests/sim/checkers/linearizability.h"
#include "tests/sim/checkers/merge_checker.h"
#include "tests/sim/checkers/queue_checker.h"
#include "tests/sim/checkers/serial_checker.h"
#include "tests/sim/checkers/session_checker.h"
#include "tests/sim/checkers/sum_checker.h"
#include "tests/sim/checkers/token_checker.h"

namespace kindred::sim {

class SimCluster;

/// Checks the replies that the clients of the contention workloads receive. Obvious violations fail
/// immediately. At the end of the run, one serial order of the requests must explain all replies.
class WorkloadChecker {
 public:
  explicit WorkloadChecker(SimCluster& cluster);

  /// Records that a request has started.
  void begins(size_t workload, const Call& call);
  /// Records a request that succeeded or whose outcome is unknown. Requests that had no effect go
  /// to refused() instead.
  void ended(size_t workload, Call call);
  void refused(size_t workload, const Call& call);

  /// Records that a client acquired the lock until `expiry_ms` by the cluster clock.
  void took(size_t workload, const Call& call, uint64_t expiry_ms);
  /// Records that the owner has started to release the lock, so another client may acquire it.
  void release_started(size_t workload, uint32_t client);
  /// Records that the owner read the lock and found it free or held by another client.
  void lost(size_t workload, const Call& call, std::optional<int64_t> shown);
  /// Records that a request found or left `token` in the lock. Tokens are unique, so one that has
  /// been seen to end, by expiry or otherwise, must never be seen again.
  void saw_lock(size_t workload, const Call& call, std::optional<int64_t> token);

  /// Returns the sum of all acknowledged deposits. Take it when a read of all accounts starts, and
  /// pass it to check_sum() as the lower bound.
  int64_t minimum_sum(size_t workload) const { return histories_[workload].added; }
  void check_sum(size_t workload, const Call& look, int64_t least);

  /// Records a PFADD.
  void counted(size_t workload, std::string_view visitor, bool is_known);

  /// A write of the `merges` workload that took effect, or may have.
  struct Merged {
    uint32_t key = 0;
    MergeChecker::Kind kind = MergeChecker::Kind::kSet;
    std::string token;
    Call call;
    Stamp stamp = 0;  // It is known only if the write was acknowledged.
  };
  void merged(size_t workload, Merged write) {
    histories_[workload].merged.push_back(std::move(write));
  }

  SumChecker& sums(size_t workload, uint32_t key, uint32_t name) {
    return histories_[workload].sums[{key, name}];
  }
  /// Checks the value of a mergeable counter in the reply to a request that began at `began_ms`.
  void saw_sum(size_t workload, uint32_t key, uint32_t name, uint64_t value, uint64_t began_ms);

  CartChecker& cart(size_t workload) { return histories_[workload].cart; }
  QueueChecker& queue(size_t workload) { return histories_[workload].queue; }
  SerialChecker& serial(size_t workload) { return histories_[workload].serial; }
  BankChecker& bank(size_t workload) { return histories_[workload].bank; }
  SessionChecker& sessions(size_t workload) { return histories_[workload].sessions; }
  TokenChecker& tokens(size_t workload) { return histories_[workload].tokens; }

  /// Records the state that all replicas of a key hold once the cluster has settled, and the
  /// workload keys are in `location`.
  void found(uint32_t key, uint32_t location, const State& state);
  /// Records the result of a final read by rank of the workload's first key.
  void ranked_last(size_t workload, std::vector<std::string> items) {
    histories_[workload].ranked.push_back(std::move(items));
  }
  void check();

 private:
  struct Owner {
    Call taken;
    uint64_t expiry_ms = 0;
  };
  struct WorkloadHistory {
    std::vector<Call> calls;
    std::map<int64_t, Call> by_answer;  // The INCRs of a plain counter, by their result.
    std::optional<Owner> owner;
    std::map<int64_t, uint64_t> seen_tokens;  // When each was first seen in the lock.
    std::map<int64_t, Call> gone_tokens;      // The first later request that missed each.
    int64_t blind_removals = 0;               // GETDELs that are under way, or of unknown outcome
    int64_t added = 0;                        // The sum of acknowledged deposits.
    /// `added` plus the deposits that are in flight or of unknown outcome.
    int64_t may_be_added = 0;
    std::vector<std::optional<int64_t>> left;  // The final value of each key.
    std::vector<std::vector<std::string>> ranked;
    types::HyperLogLog counted;  // The visitors of acknowledged PFADDs.
    types::HyperLogLog may_be_counted;
    std::vector<Merged> merged;
    std::map<std::pair<uint32_t, uint32_t>, SumChecker> sums;  // By key and name.
    CartChecker cart;
    QueueChecker queue;
    SerialChecker serial;
    BankChecker bank;
    SessionChecker sessions;
    TokenChecker tokens;
  };

  /// Returns the time until a lock expires.
  uint64_t left_ms(uint64_t expiry_ms);
  bool may_be_taken_away(size_t workload);
  void check_counter(size_t workload, const Call& call);
  void check_ranked(size_t workload, const State& state, uint64_t now_ms);
  void check_counted(size_t workload, const State& state, uint64_t now_ms);
  void check_merged(size_t workload, uint32_t key, const State& state, uint64_t now_ms);
  void check_sums(size_t workload, uint32_t key, const State& state, uint64_t now_ms);
  void check_end_of_counter(size_t workload);
  /// Describes a violation in the final state of a cart or queue, or returns an empty string.
  std::string violation_in(size_t workload);

  SimCluster& cluster_;
  std::vector<WorkloadHistory> histories_;
};

}  // namespace kindred::sim
