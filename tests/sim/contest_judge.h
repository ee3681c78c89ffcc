#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "replication/causal/state.h"
#include "replication/types/hyperloglog.h"
#include "tests/sim/bank_checker.h"
#include "tests/sim/cart_judge.h"
#include "tests/sim/order.h"
#include "tests/sim/queue_judge.h"
#include "tests/sim/serial_checker.h"

namespace kindred::sim {

class SimCluster;

/// Checks the replies that the clients of the contention workloads receive. Obvious violations fail
/// immediately. At the end of the run, one serial order of the requests must explain all replies.
class ContestJudge {
 public:
  explicit ContestJudge(SimCluster& cluster);

  /// Records that a request has started.
  void begins(size_t contest, const Call& call);
  /// Records a request that succeeded or whose outcome is unknown. Requests that had no effect go
  /// to refused() instead.
  void ended(size_t contest, Call call);
  void refused(size_t contest, const Call& call);

  /// Records that a client acquired the lock until `over_ms` by the cluster clock.
  void took(size_t contest, const Call& call, uint64_t over_ms);
  /// Records that the owner has started to release the lock, so another client may acquire it.
  void gives_back(size_t contest, uint32_t client);
  /// Records that the owner read the lock and found it free or held by another client.
  void lost(size_t contest, const Call& call, std::optional<int64_t> shown);

  /// Returns the sum of all acknowledged deposits. Take it when a read of all accounts starts, and
  /// pass it to check_sum() as the lower bound.
  int64_t sum_least(size_t contest) const { return books_[contest].added; }
  void check_sum(size_t contest, const Call& look, int64_t least);

  /// Records a PFADD.
  void counted(size_t contest, std::string_view visitor, bool is_known);

  CartJudge& cart(size_t contest) { return books_[contest].cart; }
  QueueJudge& queue(size_t contest) { return books_[contest].queue; }
  SerialChecker& serial(size_t contest) { return books_[contest].serial; }
  BankChecker& bank(size_t contest) { return books_[contest].bank; }

  /// Records the state that all replicas of a key hold once the cluster has settled, after `place`
  /// key migrations.
  void found(uint32_t key, uint32_t place, const State& state);
  /// Records the result of a final read by rank of the workload's first key.
  void ranked_last(size_t contest, std::vector<std::string> items) {
    books_[contest].ranked.push_back(std::move(items));
  }
  void check();

 private:
  struct Owner {
    Call taken;
    uint64_t over_ms = 0;
  };
  struct Book {
    std::vector<Call> calls;
    std::map<int64_t, Call> by_answer;  // The INCRs of a plain counter, by their result.
    std::optional<Owner> owner;
    int64_t blind_removals = 0;                // GETDELs that are under way, or of unknown outcome
    int64_t added = 0;  // The sum of acknowledged deposits.
    /// `added` plus the deposits that are in flight or of unknown outcome.
    int64_t may_be_added = 0;
    std::vector<std::optional<int64_t>> left;  // The final value of each key.
    std::vector<std::vector<std::string>> ranked;
    HyperLogLog counted;  // The visitors of acknowledged PFADDs.
    HyperLogLog may_be_counted;
    CartJudge cart;
    QueueJudge queue;
    SerialChecker serial;
    BankChecker bank;
  };

  /// Returns the time until a lock expires.
  uint64_t left_ms(uint64_t over_ms);
  bool may_be_taken_away(size_t contest);
  void check_counter(size_t contest, const Call& call);
  void check_ranked(size_t contest, const State& state, uint64_t now_ms);
  void check_counted(size_t contest, const State& state, uint64_t now_ms);
  void check_end_of_counter(size_t contest);
  /// Describes a violation in the final state of a cart or queue, or returns an empty string.
  std::string flaw_in(size_t contest);

  SimCluster& cluster_;
  std::vector<Book> books_;
};

}  // namespace kindred::sim
