#pragma once

#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {

/// Node 1 leads the home partition on nodes 1 to 3. Nodes 4 and 5 lead one participant each, on
/// nodes 3 to 5.
class TransactionCluster : public LeaderCluster {
 protected:
  using StepKind = TransactionStep::Kind;
  static constexpr uint16_t kRemotePartition = 2;  // led by node 4
  static constexpr size_t kRemote = 3;             // a key of kRemotePartition
  static constexpr size_t kNeighbour = 4;          // another key of kRemotePartition
  static constexpr size_t kThird = 5;              // a key of the partition that node 5 leads

  TransactionCluster() : LeaderCluster({1, 2, 3, 1, 2, 3, 4, 5, 3, 5, 4, 3}) {
    add_key(kRemotePartition);
    add_key(kRemotePartition);
    add_key(kRemotePartition + 1);
    for (NodeId node = 1; node <= kNodes; ++node) {
      run(node, modify(Modification::kDelete, {}, kRemote));
      run(node, modify(Modification::kDelete, {}, kThird));
    }
    pass_ms(1000);
  }

  /// Increments one key in each of the three partitions.
  Operation increment_all() {
    return procedure({increment(), increment(kThird), increment(kRemote)});
  }
  /// Reads the keys of increment_all() with plain reads.
  std::string read_all() {
    std::string values = read(3);
    for (const size_t key : {kRemote, kThird}) {
      values += " " + read(3, key);
    }
    return values;
  }

  static bool is_step(const Message& message, StepKind kind) {
    const auto* request = leader_body<ExecuteRequest>(message);
    return request != nullptr && request->step != nullptr && request->step->kind == kind;
  }
  /// Runs until a matching message has been sent, but not delivered.
  void run_until_sent(const std::function<bool(NodeId from, const Message&)>& matches) {
    bool is_sent = false;
    world_.observe = [&](NodeId from, const Message& message) {
      is_sent = is_sent || matches(from, message);
    };
    EXPECT_TRUE(run_until([&] { return is_sent; }));
    world_.observe = nullptr;
  }
  void run_until_step(StepKind kind) {
    run_until_sent([kind](NodeId, const Message& message) { return is_step(message, kind); });
  }
  /// All participants have voted, and only the coordinator has stored the decision.
  void run_until_prepared() {
    run_until_sent(
        [](NodeId from, const Message& sent) { return from == 1 && carries_entries(sent); });
  }
  /// The transaction is committed, but the participants cannot learn that until heal().
  void leave_in_doubt(const Operation& transaction) {
    submit(1, transaction);
    run_until_step(StepKind::kCommit);
    take_down(1);
    take_down(2);
  }
  /// Lets a procedure lock its first key, and suspends it until resume_procedure().
  ClientToken submit_suspended(std::vector<Operation> operations) {
    procedure_ending_ = Procedure::Status::kSuspended;
    const ClientToken token = submit(3, procedure(std::move(operations)));
    pass_ms(20);
    return token;
  }

  uint64_t now_ms() const { return world_.now.mono_us / 1000; }
  void expect_idle_after_healing() {
    heal();
    pass_ms(20'000);
    EXPECT_EQ(total(&core::ShardMetrics::prepared_transactions), 0U);
    EXPECT_EQ(total(&core::ShardMetrics::in_doubt_transactions), 0U);
    for (NodeId node = 1; node <= kNodes; ++node) {
      EXPECT_FALSE(shard(node).needs_tick()) << node;
    }
  }
};

}  // namespace kindred::leader_test
