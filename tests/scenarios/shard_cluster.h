#pragma once

#include <functional>
#include <map>
#include <string>
#include <utility>

#include "tests/calls/typed_call.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred::leader_test {

using exchange_test::carries_entries;
using exchange_test::kPartition;
using exchange_test::leader_body;

/// Executes a list of operations and returns the outcome of the last one. It returns `*ending`, so
/// a test can keep it suspended or roll it back.
class ListedProcedure final : public Procedure {
 public:
  static constexpr int64_t kGivenBack = -1;

  ListedProcedure(std::vector<Operation> operations, const Status* ending,
                  ProcedurePosition position = {}, std::vector<KeyRef> declared = {})
      : operations_(std::move(operations)),
        ending_(ending),
        position_(position),
        declared_(std::move(declared)) {}

  ProcedurePosition position() const override { return position_; }
  void give_back(Outcome* outcome) override { outcome->integer = kGivenBack; }
  std::span<const KeyRef> declared_keys() const override { return declared_; }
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
  ProcedurePosition position_;
  std::vector<KeyRef> declared_;
  size_t next_ = 0;
  Outcome last_;
};

/// Builds requests and runs them on a cluster of real shards. A derived fixture supplies the
/// network.
class ShardCluster : public testing::Test {
 protected:
  ShardCluster(uint32_t nodes, uint32_t replicas) : world_(1, nodes, replicas) {}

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
  Operation put(std::string_view value, size_t key = 0) const {
    Operation operation = set(value, key);
    operation.kind = OpKind::kPut;
    return operation;
  }
  Operation modify(calls::Change what, std::string_view value = {}, size_t key = 0) const {
    Operation operation = set(value, key);
    operation.kind = OpKind::kModify;
    calls::set_change(&operation, what);
    return operation;
  }
  Operation increment(size_t key = 0) const { return modify(StringCall::kIncrement, {}, key); }
  Operation typed(const calls::TypedCall& call, size_t key = 0) const {
    return calls::operation_for(keys_[key], call);
  }
  Operation set_field(std::string_view name, std::string_view value, size_t key = 0) const {
    return typed({.what = calls::What::kPut, .arguments = {name, value}}, key);
  }
  Operation procedure(std::vector<Operation> operations, size_t home_key = 0) {
    procedures_.push_back(std::move(operations));
    world_.make_procedure = [this](const Operation& request) {
      const size_t number = std::stoul(std::string(request.value.bytes()));
      return std::make_unique<ListedProcedure>(procedures_[number], &procedure_ending_,
                                               procedure_position_, declared_keys_);
    };
    return modify(Modification::kProcedure, std::to_string(procedures_.size() - 1), home_key);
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

  /// Runs the cluster until the condition holds. Returns false at the time limit.
  bool run_until(const std::function<bool()>& is_done, uint64_t limit_ms = 10'000) {
    constexpr int kHopsMax = 1000;
    const uint64_t end_us = world_.now.mono_us + limit_ms * 1000;
    for (int hops = 0; !is_done(); ++hops) {
      if (hops > kHopsMax) {
        ADD_FAILURE() << "the nodes exchange messages without end";
        return false;
      }
      if (deliver_due() || is_done()) {
        continue;
      }
      if (world_.now.mono_us >= end_us) {
        return false;
      }
      hops = 0;
      advance_time();
    }
    return true;
  }
  void pass_ms(uint64_t ms) {
    run_until([] { return false; }, ms);
  }

  void configure(const core::ShardConfig& config) {
    for (NodeId node = 1; node <= node_count(); ++node) {
      world_.peer(node).configure(config);
    }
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
    for (NodeId node = 1; node <= node_count(); ++node) {
      sum += shard(node).metrics().*metric;
    }
    return sum;
  }
  NodeId node_count() const { return world_.peers.size(); }
  shard::Shard& shard(NodeId node) { return world_.peer(node).shard(); }

  Procedure::Status procedure_ending_ = Procedure::Status::kCommit;
  ProcedurePosition procedure_position_;
  std::vector<KeyRef> declared_keys_;  ///< The keys that every procedure declares.
  exchange_test::World world_;

 private:
  /// Delivers the messages that have arrived. Returns false if there were none.
  virtual bool deliver_due() = 0;
  /// Advances the clock to the next event.
  virtual void advance_time() = 0;

  std::vector<KeyRef> keys_;
  std::vector<std::vector<Operation>> procedures_;
  std::map<ClientToken, NodeId> submitted_at_;
};

}  // namespace kindred::leader_test
