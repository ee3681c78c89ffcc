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

/// Judges what clients were told of the plan's contests. What can be seen at once fails at once;
/// at the end one order of all requests must explain all answers.
class ContestJudge {
 public:
  explicit ContestJudge(SimCluster& cluster);

  /// A request that may add to the sum of its accounts is under way.
  void begins(size_t contest, const Call& call);
  /// It was answered, or never will be. Those of which nothing was applied are `refused` instead.
  void ended(size_t contest, Call call);
  void refused(size_t contest, const Call& call);

  /// A client was told that it has the lock, until `over_ms` by the cluster clock.
  void took(size_t contest, const Call& call, uint64_t over_ms);
  /// The owner asks for the lock's end: from now on it may be another's.
  void gives_back(size_t contest, uint32_t client);
  /// A request showed the owner that another has its lock, or nobody.
  void lost(size_t contest, const Call& call, std::optional<int64_t> shown);

  /// What all accounts together may have, seen by a call that began when they had `least` for
  /// certain.
  int64_t sum_least(size_t contest) const { return books_[contest].added; }
  void check_sum(size_t contest, const Call& look, int64_t least);

  /// PFADD.
  void counted(size_t contest, std::string_view visitor, bool is_known);

  CartJudge& cart(size_t contest) { return books_[contest].cart; }
  QueueJudge& queue(size_t contest) { return books_[contest].queue; }
  SerialChecker& serial(size_t contest) { return books_[contest].serial; }
  BankChecker& bank(size_t contest) { return books_[contest].bank; }

  /// What all replicas of a key hold once the cluster has settled, after `place` regroupings.
  void found(uint32_t key, uint32_t place, const State& state);
  /// What a read by rank told of the contest's first key then.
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
    std::map<int64_t, Call> by_answer;  // INCRs of a plain counter
    std::optional<Owner> owner;
    int64_t blind_removals = 0;                // GETDELs that are under way, or of unknown outcome
    int64_t added = 0;                         // to accounts, acknowledged
    int64_t may_be_added = 0;                  // the same with what is open or unknown
    std::vector<std::optional<int64_t>> left;  // at the end, by key
    std::vector<std::vector<std::string>> ranked;
    HyperLogLog counted;  // as clients were told
    HyperLogLog may_be_counted;
    CartJudge cart;
    QueueJudge queue;
    SerialChecker serial;
    BankChecker bank;
  };

  /// How long a lock is its owner's yet.
  uint64_t left_ms(uint64_t over_ms);
  bool may_be_taken_away(size_t contest);
  void check_counter(size_t contest, const Call& call);
  void check_ranked(size_t contest, const State& state, uint64_t now_ms);
  void check_counted(size_t contest, const State& state, uint64_t now_ms);
  void check_end_of_counter(size_t contest);
  /// What is wrong with what is left of a cart or queue; empty: nothing.
  std::string flaw_in(size_t contest);

  SimCluster& cluster_;
  std::vector<Book> books_;
};

}  // namespace kindred::sim
