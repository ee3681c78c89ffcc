// Replays published cases in which similar stores lost acknowledged writes or turned one write into
// siblings. Each test cites its source, and docs/published-failures.md lists them all.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "replication/causal/write.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {
namespace {

using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::World;
using testing::ElementsAre;
using testing::UnorderedElementsAre;

/// A test cluster whose clients all use one key.
class Store : public World {
 public:
  using World::World;

  ClientToken submit(NodeId at, const Operation& operation) {
    peer(at).shard().submit(++last_token_, operation, now);
    return last_token_;
  }
  /// Returns null while the request is running.
  const Outcome* outcome(NodeId at, ClientToken token) {
    const auto found = peer(at).outcomes.find(token);
    return found == peer(at).outcomes.end() ? nullptr : &found->second;
  }
  Outcome run(NodeId at, const Operation& operation) {
    const ClientToken token = submit(at, operation);
    pass_ms(10);  // This is shorter than the forwarding timeout.
    const Outcome* ended = outcome(at, token);
    EXPECT_NE(ended, nullptr) << "not answered";
    return ended != nullptr ? *ended : Outcome{};
  }

  Operation operation(OpKind kind, std::string_view value = {}) {
    Operation made;
    made.kind = kind;
    made.key = key(1);
    made.value = Value::borrowed(value);
    return made;
  }
  Operation put(const ClientContext& context, std::string_view value) {
    Operation made = operation(OpKind::kPut, value);
    made.context = context;
    return made;
  }
  Operation get() {
    Operation made = operation(OpKind::kRead);
    made.flags = op_flag::kWantState;
    return made;
  }
  static std::vector<std::string> values(const State& state) {
    std::vector<std::string> result;
    for (const Sibling& sibling : state.siblings) {
      result.emplace_back(sibling.value.bytes());
    }
    return result;
  }
  /// Returns the values of a quorum read at this node.
  std::vector<std::string> read(NodeId at) { return values(run(at, get()).state); }
  std::string stored_key() {
    std::string stored;
    record::encode_stored_key(key(1), &stored);
    return stored;
  }
  void repair_all() {
    for (auto& one : peers) {
      one->shard().start_anti_entropy(now);
    }
    settle();
  }
  void cut(const std::vector<NodeId>& side, const std::vector<NodeId>& other) {
    is_cut = [side, other](NodeId from, NodeId to) {
      const auto is_in = [](const std::vector<NodeId>& nodes, NodeId node) {
        return std::ranges::find(nodes, node) != nodes.end();
      };
      return (is_in(side, from) && is_in(other, to)) || (is_in(other, from) && is_in(side, to));
    };
  }
  /// Puts all partitions into this phase of a move. Nodes learn of it through install_config().
  void plan_move(const std::vector<NodeId>& to, membership::MovePhase phase) {
    ++cluster_config.epoch;
    cluster_config.epochs.assign(kPartitions, cluster_config.epoch);
    cluster_config.moves.clear();
    for (uint16_t partition = 0; partition < kPartitions; ++partition) {
      cluster_config.moves.push_back({partition, phase, to});
    }
  }
  void plan_end_of_move(const std::vector<NodeId>& to) {
    ++cluster_config.epoch;
    cluster_config.epochs.assign(kPartitions, cluster_config.epoch);
    cluster_config.moves.clear();
    set_owners(to);
  }
  void install_everywhere() {
    for (auto& one : peers) {
      install_config(*one);
    }
    settle();
  }

 private:
  ClientToken last_token_ = 0;
};

// In Riak, a coordinator that had lost a key restarted its counter. The other replicas discarded
// its next write as old, and repair removed it everywhere
// (https://github.com/basho/riak_kv/issues/679). In Kindred, dots use timestamps, the replica
// becomes a new actor, and other nodes coordinate until it is bootstrapped.
TEST(LostWriteScenarios, ReplicaThatLostARecordBecomesANewActor) {
  Store store(1, /*nodes=*/3);
  ASSERT_EQ(store.run(1, store.put({}, "acknowledged")).code, OutcomeCode::kOk);
  const ActorId before = store.peer(1).shard().replicas().at(kPartition).actor;
  store.peer(1).engine().at(store.stored_key()).back() ^= 1;
  store.peer(1).shard().found_corrupt(store.key(1));
  ASSERT_EQ(store.run(1, store.put({}, "blind")).code, OutcomeCode::kOk);
  store.settle();
  EXPECT_NE(store.peer(1).shard().replicas().at(kPartition).actor, before);
  store.repair_all();
  for (const NodeId node : {1, 2, 3}) {
    EXPECT_THAT(store.read(node), UnorderedElementsAre("acknowledged", "blind")) << node;
  }
}

// Data can also be lost unnoticed, through a false sync or a restored backup. A version vector
// entry of the old actor would then cover the lost write.
TEST(LostWriteScenarios, ReplicaThatRestartsWithLessDataBecomesANewActor) {
  Store store(2, /*nodes=*/3);
  ASSERT_EQ(store.run(1, store.put({}, "kept by the others")).code, OutcomeCode::kOk);
  store.settle();
  store.peer(1).engine().erase(store.stored_key());
  store.restart(1);
  ASSERT_EQ(store.run(1, store.put({}, "after the restart")).code, OutcomeCode::kOk);
  store.repair_all();
  for (const NodeId node : {1, 2, 3}) {
    EXPECT_THAT(store.read(node), UnorderedElementsAre("kept by the others", "after the restart"))
        << node;
  }
}

// Riak's "doomstone": a fallback node delivered a tombstone after the key had been reaped and
// written again. The new write's counter had restarted at 1, so the tombstone covered it
// (https://github.com/basho/riak_kv/pull/1094). In Kindred, an actor never reuses a timestamp.
TEST(LostWriteScenarios, LateTombstoneDoesNotDeleteANewerWrite) {
  Store store(3, /*nodes=*/3);
  const Outcome first = store.run(1, store.put({}, "old"));
  std::optional<Replicate> late;
  std::string record;
  store.observe = [&](NodeId, const Message& message) {
    if (const auto* write = std::get_if<Replicate>(&message)) {
      late = *write;
      record = write->record;
    }
  };
  Operation remove = store.operation(OpKind::kRemove);
  remove.context = first.context;
  ASSERT_EQ(store.run(1, remove).code, OutcomeCode::kOk);
  ASSERT_TRUE(late.has_value());
  store.observe = nullptr;
  for (auto& one : store.peers) {
    one->engine().erase(store.stored_key());  // Simulates reaping.
  }
  ASSERT_EQ(store.run(1, store.put({}, "new")).code, OutcomeCode::kOk);

  late->key = store.key(1);
  late->record = record;
  store.peer(3).shard().receive(1, *late, store.now);
  store.settle();
  store.repair_all();
  for (const NodeId node : {1, 2, 3}) {
    EXPECT_THAT(store.read(node), ElementsAre("new")) << node;
  }
}

// During a handoff, a Riak vnode coordinated a put and also forwarded it, so the receiver
// coordinated it again. The client's context covered only one of the two versions, and siblings
// accumulated (https://github.com/basho/riak_kv/issues/1046). In Kindred, only one node coordinates
// a DPUT, and it replicates the resulting state.
TEST(LostWriteScenarios, WriteDuringAMoveCreatesOneVersion) {
  Store store(4, /*nodes=*/5, /*replicas=*/3);
  store.pulls_configs = true;
  ClientContext context;
  int number = 0;
  const auto update_while_configs_spread = [&] {
    for (const NodeId node : {1, 5, 4, 2, 3}) {
      const std::string value = std::to_string(++number);
      const ClientToken token = store.submit(5, store.put(context, value));
      store.install_config(store.peer(node));
      store.settle();
      const Outcome* ended = store.outcome(5, token);
      ASSERT_NE(ended, nullptr);
      ASSERT_EQ(ended->code, OutcomeCode::kOk) << number;
      context = ended->context;
      ASSERT_THAT(store.read(5), ElementsAre(value));
    }
  };
  store.plan_move({4, 2, 3}, membership::MovePhase::kReadOld);
  update_while_configs_spread();
  store.plan_move({4, 2, 3}, membership::MovePhase::kReadNew);
  update_while_configs_spread();
  store.plan_end_of_move({4, 2, 3});
  update_while_configs_spread();
  EXPECT_EQ(number, 15);
}

// While Riak nodes joined, a put was forwarded twice and acknowledged to the wrong node. The first
// node repeated it seconds later, overwriting newer writes
// (https://github.com/basho/riak_kv/issues/1754). Kindred reports an unknown outcome if another
// write may have replaced a forwarded one.
TEST(LostWriteScenarios, ForwardedWriteIsNotRepeatedOverANewerOne) {
  Store store(5, /*nodes=*/4, /*replicas=*/3);
  core::ShardConfig config;
  config.quorum.sloppy = SloppyQuorum::kYes;
  for (const NodeId node : {1, 2, 3, 4}) {
    store.peer(node).configure(config);
  }
  store.is_cut = [](NodeId from, NodeId to) { return from == 1 && to == 4; };
  const ClientToken first = store.submit(4, store.operation(OpKind::kSet, "one"));
  store.pass_ms(20);
  ASSERT_EQ(store.outcome(4, first), nullptr) << "its answer is lost";
  ASSERT_THAT(store.read(2), ElementsAre("one"));
  ASSERT_EQ(store.run(2, store.operation(OpKind::kSet, "two")).code, OutcomeCode::kOk);
  store.pass_ms(2'000);
  ASSERT_NE(store.outcome(4, first), nullptr);
  EXPECT_EQ(store.outcome(4, first)->code, OutcomeCode::kNoQuorumWrite) << "unknown";
  store.is_cut = nullptr;
  store.settle();
  for (const NodeId node : {1, 2, 3, 4}) {
    EXPECT_THAT(store.read(node), ElementsAre("two")) << node;
  }
}

// A join could lose writes that only the old replicas acknowledge while reads already use the new
// ones. A moving partition therefore needs W old and W new replicas.
TEST(LostWriteScenarios, OldReplicasAloneCannotAcknowledgeDuringAMove) {
  Store store(6, /*nodes=*/5, /*replicas=*/3);
  store.plan_move({1, 4, 5}, membership::MovePhase::kReadOld);
  store.install_everywhere();
  ASSERT_EQ(store.run(3, store.operation(OpKind::kSet, "before")).code, OutcomeCode::kOk);
  store.plan_move({1, 4, 5}, membership::MovePhase::kReadNew);
  store.install_everywhere();
  store.cut({1, 2, 3}, {4, 5});
  const ClientToken cut_off = store.submit(1, store.operation(OpKind::kSet, "cut off"));
  store.pass_ms(2'000);
  ASSERT_NE(store.outcome(1, cut_off), nullptr);
  EXPECT_NE(store.outcome(1, cut_off)->code, OutcomeCode::kOk);
  const ClientToken look = store.submit(4, store.get());
  store.pass_ms(500);  // node 1 is asked too, and does not answer
  ASSERT_NE(store.outcome(4, look), nullptr);
  EXPECT_THAT(Store::values(store.outcome(4, look)->state), ElementsAre("before"));
  store.is_cut = nullptr;
  ASSERT_EQ(store.run(1, store.operation(OpKind::kSet, "after")).code, OutcomeCode::kOk);
  EXPECT_THAT(store.read(4), ElementsAre("after"));
}

/// A client that stores a set of numbers in the key. It merges the siblings that it reads, and adds
/// one number with each write.
class SetClient {
 public:
  SetClient(Store& store, NodeId at) : store_(store), at_(at) {}

  void look() {
    const Outcome shown = store_.run(at_, one_copy(store_.get()));
    ASSERT_EQ(shown.code, OutcomeCode::kOk);
    for (const std::string& value : Store::values(shown.state)) {
      take(value);
    }
    context_ = context_of_read(shown.state);
  }
  /// Adds a number, using the context of the client's last read or write.
  void add(int number, std::set<int>* acknowledged) {
    known_.insert(number);
    std::string text;
    for (const int each : known_) {
      text += std::to_string(each) + " ";
    }
    const Outcome outcome = store_.run(at_, one_copy(store_.put(context_, text)));
    if (outcome.code == OutcomeCode::kOk) {
      context_ = outcome.context;
      acknowledged->insert(number);
    }
  }
  void take(const std::string& value) {
    std::istringstream numbers(value);
    for (int number = 0; numbers >> number;) {
      known_.insert(number);
    }
  }
  const std::set<int>& known() const { return known_; }

 private:
  static Operation one_copy(Operation operation) {
    operation.quorum.r = 1;
    operation.quorum.w = 1;
    return operation;
  }

  Store& store_;
  NodeId at_;
  ClientContext context_;
  std::set<int> known_;
};

// Jepsen showed that Riak with last-write-wins loses acknowledged set additions in a network
// partition, because one side's last write replaces the other side's history
// (https://aphyr.com/posts/285-call-me-maybe-riak). A DPUT replaces only the versions that its
// context covers.
TEST(LostWriteScenarios, SetKeepsAdditionsFromBothSidesOfANetworkPartition) {
  Store store(7, /*nodes=*/3);
  std::vector<SetClient> clients = {{store, 1}, {store, 1}, {store, 2}, {store, 3}};
  std::set<int> acknowledged;
  int number = 0;
  const auto all_add = [&](int rounds) {
    for (int round = 0; round < rounds; ++round) {
      for (SetClient& client : clients) {
        if (round % 4 == 3) {
          client.look();
        }
        client.add(++number, &acknowledged);
      }
    }
  };
  all_add(4);
  store.cut({1}, {2, 3});
  for (const auto& [at, other] : {std::pair<NodeId, NodeId>{1, 2}, {1, 3}, {2, 1}, {3, 1}}) {
    store.peer(at).shard().set_alive(other, false, store.now);
  }
  all_add(14);
  // A client must not replace what another client of the same node wrote since its last read.
  clients[1].add(++number, &acknowledged);
  clients[3].add(++number, &acknowledged);
  store.is_cut = nullptr;
  store.install(store.cluster_config.flush_stamp);  // This also marks all nodes as up.
  store.settle();
  store.repair_all();
  EXPECT_EQ(acknowledged.size(), 74U);
  for (const NodeId node : {1, 2, 3}) {
    SetClient reader(store, node);
    reader.look();
    EXPECT_EQ(reader.known(), acknowledged) << node;
  }
}

}  // namespace
}  // namespace kindred
