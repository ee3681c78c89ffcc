#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/collections/elements.h"
#include "tests/unit/node/node.h"

// Tests how a shard handles local and remote clients that block in XREAD.

namespace kindred {
namespace {

using namespace node_test;

constexpr MessageId kOwnClient = 7;
constexpr MessageId kOthersClient = 8;

Await wait(MessageId client, AwaitStatus part = AwaitStatus::kBegin) {
  Await said;
  said.id = client;
  said.part = part;
  said.key = Node::key("k");
  return said;
}

class WaitsTest : public ::testing::Test {
 protected:
  /// Returns a stream of `count` elements, written by another node.
  State members(int count) const {
    State state;
    for (int i = 0; i < count; ++i) {
      const std::string name = std::to_string(i);
      Sibling member = types::new_element(kTypeStream, {name, "value"});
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
  EXPECT_EQ(woken(), (Clients{kOwnClient, kOthersClient}));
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

}  // namespace
}  // namespace kindred
