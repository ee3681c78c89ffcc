#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/collections/elements.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/node/node.h"

// Tests how a shard handles local and remote clients that block on keys.

namespace kindred {
namespace {

using namespace node_test;

constexpr MessageId kOwnClient = 7;
constexpr MessageId kOthersClient = 8;

Await wait(MessageId client, AwaitStatus part = AwaitStatus::kBegin) {
  Await said;
  said.id = client;
  said.part = part;
  said.type = kTypeSortedSet;
  said.since = client;
  said.key = Node::key("k");
  return said;
}

class WaitsTest : public ::testing::Test {
 protected:
  /// Returns a sorted set of `count` members, written by another node.
  State members(int count) const {
    State state;
    for (int i = 0; i < count; ++i) {
      const std::string name = std::to_string(i);
      Sibling member = types::new_element(kTypeSortedSet, {name, types::score_bytes(1)});
      member.dot = {stamp_ms_from(node_.now, i - 10), 77};
      member.value.own();
      state.context.raise(77, member.dot.stamp);
      state.siblings.push_back(std::move(member));
    }
    return state;
  }

  void replicate(const State& state) {
    Replicate write;
    write.id = ++last_write_;
    write.epoch = node_.epoch();
    write.key = Node::key("k");
    const std::string record = node_.ports.records.add(state);
    write.record = record;
    node_.shard().receive(2, write, node_.now);
  }

  /// Returns the local and remote clients woken since the last call.
  std::vector<MessageId> woken() {
    node_.shard().wake_clients(node_.now);
    std::vector<MessageId> all = std::exchange(node_.ports.woken, {});
    for (const Sent& sent : node_.ports.take<Wake>()) {
      all.push_back(sent.as<Wake>()->id);
    }
    return all;
  }

  using Clients = std::vector<MessageId>;
  Node node_;
  MessageId last_write_ = 1000;
};

TEST_F(WaitsTest, WriteWakesLocalAndRemoteClients) {
  node_.shard().await(wait(kOwnClient), node_.now);
  node_.shard().receive(2, wait(kOthersClient), node_.now);
  EXPECT_EQ(woken(), Clients{});
  replicate(members(1));
  EXPECT_EQ(woken(), Clients{kOwnClient});
  replicate(members(2));
  EXPECT_EQ(woken(), Clients{kOthersClient});
}

TEST_F(WaitsTest, ExistingDataWakesAClientImmediately) {
  node_.ports.hold("k", members(1));
  node_.shard().await(wait(kOwnClient), node_.now);
  EXPECT_EQ(woken(), Clients{kOwnClient});
}

TEST_F(WaitsTest, AnotherTypeWakesNobody) {
  node_.shard().await(wait(kOwnClient), node_.now);
  State state;
  Sibling member = types::new_element(kTypeSet, {"a", {}});
  member.dot = {stamp_ms_from(node_.now, -1), 77};
  state.context.raise(77, member.dot.stamp);
  state.siblings.push_back(member);
  replicate(state);
  EXPECT_EQ(woken(), Clients{});
}

TEST_F(WaitsTest, ClientsWaitAtTheFirstLiveReplica) {
  Node third({2, 1, 3});
  third.shard().await(wait(kOwnClient), third.now);
  const auto sent = third.ports.take<Await>();
  ASSERT_EQ(sent.size(), 1U);
  EXPECT_EQ(sent[0].to, 2U);
  third.shard().receive(2, Wake{kOwnClient}, third.now);
  EXPECT_EQ(third.ports.woken, Clients{kOwnClient});

  third.shard().set_alive(2, false, third.now);
  third.shard().await(wait(kOwnClient), third.now);
  EXPECT_TRUE(third.ports.take<Await>().empty()) << "this node is the next";
}

TEST_F(WaitsTest, WakesTheNextClientIfTheFirstTimesOut) {
  node_.shard().receive(2, wait(kOwnClient), node_.now);
  node_.shard().receive(3, wait(kOthersClient), node_.now);
  replicate(members(1));
  EXPECT_EQ(woken(), Clients{kOwnClient});
  EXPECT_TRUE(node_.shard().needs_tick());
  node_.now.mono_us += core::WaitQueue::kTimeoutUs;
  node_.shard().tick(node_.now);
  EXPECT_EQ(woken(), Clients{kOthersClient});
}

TEST_F(WaitsTest, NewClientCannotOvertakeBlockedClients) {
  node_.set_owners({1}, kEpoch + 1);
  node_.ports.hold("k", members(1));
  Operation pop =
      Node::typed({.what = calls::What::kRemove, .type = kTypeSortedSet, .arguments = {"0"}});
  pop.flags |= op_flag::kBehindOthers;
  node_.shard().receive(2, wait(kOthersClient), node_.now);
  const ClientToken late = node_.submit(pop);
  ASSERT_TRUE(node_.ports.replied(late));
  EXPECT_EQ(node_.ports.outcome(late).code, OutcomeCode::kOk);
  EXPECT_FALSE(node_.ports.outcome(late).applied);

  node_.shard().receive(2, wait(kOthersClient, AwaitStatus::kEnd), node_.now);
  EXPECT_TRUE(node_.outcome(node_.submit(pop)).applied);
}

/// Two clients were woken, and the second client's request arrives first.
class SimultaneousWakeupTest : public WaitsTest {
 protected:
  void SetUp() override {
    node_.set_owners({1}, kEpoch + 1);
    node_.ports.hold("k", members(2));
    node_.shard().receive(2, wait(kFirst), node_.now);
    node_.shard().await(wait(kSecond), node_.now);
    ASSERT_EQ(woken().size(), 2U);
    second_ = pop(kSecond);
    ASSERT_FALSE(has_begun());
  }

  ClientToken pop(uint64_t turn) {
    Operation operation = Node::operation(OpKind::kModify, "");
    operation.modification = Modification::kCommand;
    operation.blocked_since = turn;
    return node_.submit(operation);
  }
  bool has_begun() {
    node_.shard().wake_clients(node_.now);
    node_.run_leaders();
    return node_.replied(second_);
  }

  static constexpr MessageId kFirst = 1;
  static constexpr MessageId kSecond = 2;
  ClientToken second_ = 0;
};

TEST_F(SimultaneousWakeupTest, TheLaterOneWaitsForTheRequestOfTheFirst) {
  pop(kFirst);
  EXPECT_TRUE(has_begun());
}

TEST_F(SimultaneousWakeupTest, LaterClientProceedsIfTheFirstCancels) {
  node_.shard().receive(2, wait(kFirst, AwaitStatus::kEnd), node_.now);
  EXPECT_TRUE(has_begun());
}

TEST_F(SimultaneousWakeupTest, LaterClientProceedsAfterATimeout) {
  EXPECT_TRUE(node_.shard().needs_tick());
  node_.now.mono_us += core::WokenRetries::kTimeoutUs;
  EXPECT_TRUE(has_begun());
}

TEST(WokenRetries, RunInOrderPerKey) {
  using Requests = std::vector<uint64_t>;
  core::WokenRetries tries;
  for (const uint64_t turn : {1, 2, 2, 3}) {
    tries.expect(7, turn, 0);
  }
  tries.hold(7, 3, 30);
  tries.hold(7, 2, 20);
  tries.hold(8, 5, 50);
  EXPECT_EQ(tries.take_due(0), Requests{50});
  tries.hold(7, 1, 10);
  EXPECT_EQ(tries.take_due(0), Requests{10});
  tries.hold(7, 2, 21);
  EXPECT_EQ(tries.take_due(0), (Requests{20, 21, 30}));
  EXPECT_TRUE(tries.empty());
}

}  // namespace
}  // namespace kindred
