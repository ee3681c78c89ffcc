#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "replication/types/element_request.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred::leader_test {

using exchange_test::carries_entries;
using exchange_test::kPartition;
using exchange_test::leader_body;

/// Executes a list of operations and returns the outcome of the last one. It returns `*ending`, so
/// a test can keep it suspended or roll it back.
class ListedProcedure final : public Procedure {
 public:
  ListedProcedure(std::vector<Operation> operations, const Status* ending)
      : operations_(std::move(operations)), ending_(ending) {}

  std::span<const KeyRef> declared_keys() const override { return {}; }
  Status resume(ProcedureKeys& keys, Outcome* outcome) override {
    for (; next_ < operations_.size(); ++next_) {
      if (!keys.open(operations_[next_].key)) {
        return Status::kWaitsForKeys;
      }
      if (*ending_ == Status::kSuspended) {
        return Status::kSuspended;
      }
      if (!keys.precompute(operations_[next_])) {
        return Status::kWaitsForKeys;
      }
      last_ = keys.run(operations_[next_]);
    }
    *outcome = last_;
    return *ending_;
  }

 private:
  std::vector<Operation> operations_;
  const Status* ending_;
  size_t next_ = 0;
  Outcome last_;
};

/// Nodes 1 to 3 are the replicas of all keys, and nodes 4 and 5 hold none. Node 1 is the leader,
/// and every node knows that. Messages advance one hop at a time.
class LeaderCluster : public testing::Test {
 protected:
  static constexpr NodeId kNodes = 5;
  static constexpr size_t kOther = 1;  // the second key; operations use key 0 by default

  /// `owners` may list three other replicas for each partition.
  explicit LeaderCluster(const std::vector<NodeId>& owners = {}) {
    if (!owners.empty()) {
      world_.cluster_config.ring = Ring::make(exchange_test::kPartitions, 3, 3, owners).value();
      for (NodeId node = 1; node <= kNodes; ++node) {
        world_.restart(node);
      }
    }
    for (uint64_t number = 0; number < 3; ++number) {
      add_key(kPartition);
    }
    world_.settle();
    world_.carry = [this](NodeId, NodeId, std::function<void()> arrival) {
      (is_delayed_ ? delayed_ : in_flight_).push_back(std::move(arrival));
    };
    world_.is_cut = [this](NodeId from, NodeId to) { return broken_.contains({from, to}); };
    for (NodeId node = 1; node <= kNodes; ++node) {
      run(node, increment(2));
    }
    pass_ms(1000);
  }

  void add_key(uint16_t partition) { keys_.push_back(world_.key(keys_.size(), partition)); }
  Operation get(size_t key = 0) const {
    Operation operation;
    operation.key = keys_[key];
    return operation;
  }
  Operation set(std::string_view value, size_t key = 0) const {
    Operation operation = get(key);
    operation.kind = OpKind::kSet;
    operation.value = Value::copied(value);
    return operation;
  }
  Operation modify(Modification what, std::string_view value = {}, size_t key = 0) const {
    Operation operation = set(value, key);
    operation.kind = OpKind::kModify;
    operation.modification = what;
    return operation;
  }
  Operation increment(size_t key = 0) const {
    Operation operation = modify(Modification::kIncrement, {}, key);
    operation.integer = 1;
    return operation;
  }
  Operation set_field(std::string_view name, std::string_view value, size_t key = 0) const {
    return modify(Modification::kElements,
                  types::encode_request(
                      {.what = types::ElementRequest::What::kPut, .arguments = {name, value}}),
                  key);
  }
  Operation procedure(std::vector<Operation> operations, size_t home_key = 0) {
    procedures_.push_back(std::move(operations));
    world_.make_procedure = [this](const Operation& request) {
      const size_t number = std::stoul(std::string(request.value.bytes()));
      return std::make_unique<ListedProcedure>(procedures_[number], &procedure_ending_);
    };
    return modify(Modification::kProcedure, std::to_string(procedures_.size() - 1), home_key);
  }
  void resume_procedure() {
    procedure_ending_ = Procedure::Status::kCommit;
    shard(1).wake_procedure(kPartition);
  }

  ClientToken submit(NodeId node, const Operation& operation,
                     coordinator::ConnectionId connection = coordinator::kNoConnection) {
    submitted_at_[++world_.tokens] = node;
    shard(node).submit(world_.tokens, operation, world_.now, connection);
    return world_.tokens;
  }
  bool is_answered(ClientToken token) {
    return world_.peer(submitted_at_.at(token)).outcomes.contains(token);
  }
  /// Runs the cluster until the request is answered, and no further.
  Outcome await(ClientToken token) {
    EXPECT_TRUE(run_until([&] { return is_answered(token); }));
    return world_.peer(submitted_at_.at(token)).outcomes.at(token);
  }
  /// Executes an operation that must succeed.
  Outcome run(NodeId node, const Operation& operation) {
    Outcome outcome = await(submit(node, operation));
    EXPECT_EQ(outcome.code, OutcomeCode::kOk) << "request " << world_.tokens;
    return outcome;
  }
  std::string shown(const State& state) const {
    const Sibling* newest = types::winner(state, world_.now.cluster_ms);
    return std::string(newest == nullptr ? "nil" : newest->value.bytes());
  }
  std::string read(NodeId node, size_t key = 0) { return shown(run(node, get(key)).state); }
  State stored(NodeId node, size_t key = 0) {
    State state;
    EXPECT_EQ(world_.peer(node).try_load(keys_[key], &state), LoadStatus::kLoaded);
    state.own();
    return world_.peer(node).expanded(state);
  }

  /// Delivers the messages that are in flight. Returns false if there were none.
  bool hop() {
    world_.deliver_all();
    const auto arrivals = std::exchange(in_flight_, {});
    for (const auto& arrival : arrivals) {
      arrival();
    }
    world_.deliver_all();
    return !arrivals.empty();
  }
  /// Time passes only while no message is in flight. Returns false at the time limit.
  bool run_until(const std::function<bool()>& is_done, uint64_t limit_ms = 10'000) {
    constexpr int kHopsMax = 1000;
    const uint64_t end_us = world_.now.mono_us + limit_ms * 1000;
    for (int hops = 0; !is_done(); ++hops) {
      if (hops > kHopsMax) {
        ADD_FAILURE() << "the nodes exchange messages without end";
        return false;
      }
      if (hop() || is_done()) {
        continue;
      }
      if (world_.now.mono_us >= end_us) {
        return false;
      }
      hops = 0;
      tick();
    }
    return true;
  }
  void pass_ms(uint64_t ms) {
    run_until([] { return false; }, ms);
  }

  /// Holds back the matching messages until heal().
  void delay(const std::function<bool(const Message&)>& matches) {
    world_.observe = [this, matches](NodeId, const Message& message) {
      is_delayed_ = matches(message);
    };
  }
  void break_link(NodeId a, NodeId b) { broken_.insert({{a, b}, {b, a}}); }
  /// Drops all messages to and from the node. The failure detector does not notice.
  void isolate(NodeId node) {
    for (NodeId other = 1; other <= kNodes; ++other) {
      break_link(node, other);
    }
  }
  /// Isolates the node and reports that to all nodes.
  void take_down(NodeId node) {
    isolate(node);
    report(node, /*is_alive=*/false);
  }
  void heal() {
    world_.observe = nullptr;
    is_delayed_ = false;
    std::ranges::move(std::exchange(delayed_, {}), std::back_inserter(in_flight_));
    broken_.clear();
    world_.drops = nullptr;
    for (NodeId node = 1; node <= kNodes; ++node) {
      report(node, /*is_alive=*/true);
    }
  }
  void restart_with_empty_disk(NodeId node) {
    world_.peer(node).engine().clear();
    world_.initial_replica_state = core::ReplicaState::kBootstrapping;
    world_.restart(node);
  }
  void configure(const core::ShardConfig& config) {
    for (NodeId node = 1; node <= kNodes; ++node) {
      shard(node).set_config(config);
    }
  }
  void configure_quorum(const core::QuorumDefaults& quorum) {
    core::ShardConfig config;
    config.quorum = quorum;
    configure(config);
  }
  /// Installs the configuration on all nodes with a new epoch for every partition.
  void advance_epoch() {
    world_.cluster_config.epochs.assign(exchange_test::kPartitions, ++world_.cluster_config.epoch);
    for (auto& peer : world_.peers) {
      world_.install_config(*peer);
    }
  }

  uint64_t total(uint64_t core::ShardMetrics::*metric) {
    uint64_t sum = 0;
    for (NodeId node = 1; node <= kNodes; ++node) {
      sum += shard(node).metrics().*metric;
    }
    return sum;
  }
  shard::Shard& shard(NodeId node) { return world_.peer(node).shard(); }

  Procedure::Status procedure_ending_ = Procedure::Status::kCommit;
  exchange_test::World world_{1, kNodes, 3};

 private:
  void tick() {
    world_.now.mono_us += shard::Shard::kTickMs * 1000;
    world_.now.cluster_ms += shard::Shard::kTickMs;
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (shard(node).needs_tick()) {
        shard(node).tick(world_.now);
      }
    }
  }
  void report(NodeId node, bool is_alive) {
    for (NodeId other = 1; other <= kNodes; ++other) {
      if (other != node) {
        shard(other).set_alive(node, is_alive, world_.now);
        shard(node).set_alive(other, is_alive, world_.now);
      }
    }
  }

  std::vector<KeyRef> keys_;
  std::vector<std::vector<Operation>> procedures_;
  std::map<ClientToken, NodeId> submitted_at_;
  std::deque<std::function<void()>> in_flight_;
  std::deque<std::function<void()>> delayed_;
  bool is_delayed_ = false;  // True if the message being sent must be held back.
  std::set<std::pair<NodeId, NodeId>> broken_;
};

}  // namespace kindred::leader_test
