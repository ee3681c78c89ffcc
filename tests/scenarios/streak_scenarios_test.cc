// Counters that one node serves, in one trip a write (docs/design/read-modify-writes.md).
#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "tests/scenarios/stepped_cluster.h"

namespace kindred {

namespace {

TEST(StreakTrips, AreFewerThanElevenForTenIncrements) {
  constexpr int64_t kIncrements = 500;
  for (const auto& [node, other] : {std::pair<NodeId, NodeId>{1, 2}, {3, 1}}) {
    SteppedCluster cluster;
    int64_t trips = 0;
    for (int64_t count = 1; count <= kIncrements; ++count) {
      const ClientToken token = cluster.increment(node);
      for (; cluster.answer(token) == SteppedCluster::kUnanswered && trips < 3 * count; ++trips) {
        cluster.deliver(node, other);
        cluster.deliver(other, node);
      }
      ASSERT_EQ(cluster.answer(token), count);
      cluster.deliver_all();
      cluster.pass_ms(count % 2);
    }
    EXPECT_LT(trips, kIncrements * 11 / 10) << "at node " << node;
  }
}

/// One node counts all the time, and now and then another one does.
TEST(StreakRaces, NothingFailsWhereNothingIsBroken) {
  uint64_t declined = 0;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    SteppedCluster cluster(seed);
    cluster.world.pending_loads_of_100 = seed % 2 * 30;
    const auto any_node = [&] { return cluster.world.random() % SteppedCluster::kNodes + 1; };
    const NodeId busy = seed % 3 + 1;
    std::vector<ClientToken> sent;
    for (uint64_t ms = 0; ms < 2200; ++ms) {
      if (ms < 2000 && cluster.world.random() % 4 == 0) {
        sent.push_back(cluster.increment(cluster.world.random() % 40 == 0 ? any_node() : busy));
      }
      for (int link = 0; link < 16; ++link) {
        const NodeId from = any_node();
        cluster.deliver(from, any_node());
      }
      cluster.pass_ms(1);
    }
    std::set<int64_t> answers;
    for (const ClientToken token : sent) {
      answers.insert(cluster.answer(token));
    }
    ASSERT_EQ(*answers.begin(), 1) << "seed " << seed;
    ASSERT_EQ(*answers.rbegin(), std::ssize(sent)) << "seed " << seed;
    ASSERT_EQ(answers.size(), sent.size()) << "seed " << seed;
    declined += cluster.shard(busy).metrics().one_trip_writes_declined;
  }
  EXPECT_GT(declined, 0U);
}

/// Node 1 has counted to 5, and will offer its next write.
class Offers : public testing::Test, public SteppedCluster {
 protected:
  void SetUp() override {
    for (int64_t count = 1; count <= 5; ++count) {
      ASSERT_EQ(finish(increment(1)), count);
    }
    ASSERT_GT(shard(1).metrics().one_trip_writes, 0U);
  }

  int64_t finish(ClientToken token, NodeId hanging = 0) {
    for (int ms = 0; ms < 2000 && answer(token) == kUnanswered; ++ms) {
      deliver_all(hanging);
      pass_ms(1, hanging);
    }
    return answer(token);
  }
  Operation plain(OpKind kind, std::string_view value = {}) {
    Operation operation;
    operation.key = world.key(0);
    operation.kind = kind;
    operation.value = Value::borrowed(value);
    return operation;
  }
  /// Nodes 2 and 3 acknowledge it, and node 1 never hears of it.
  void write_unheard(const Operation& operation) {
    ASSERT_EQ(finish(submit(2, operation), /*hanging=*/1), 0);
    lose(2, 1);
  }
  Operation removal() {
    Operation read = plain(OpKind::kRead);
    read.flags = op_flag::kWantState;
    const ClientToken token = submit(2, read);
    finish(token);
    Operation remove = plain(OpKind::kRemove);
    remove.context = context_of_read(world.peer(2).outcomes.at(token).state);
    return remove;
  }
  /// Node 2 alone holds a SET, so it declines.
  void make_one_decline() {
    submit(2, plain(OpKind::kSet, "100"));
    lose(2, 1);
    lose(2, 3);
  }
};

TEST_F(Offers, AreComputedAgainOnAVersionThatTheirNodeHasMissed) {
  write_unheard(plain(OpKind::kPut, "100"));
  EXPECT_EQ(finish(increment(1)), 101);
  EXPECT_EQ(shard(1).metrics().one_trip_writes_declined, 1U);
}

TEST_F(Offers, AreComputedAgainAfterARemovalThatTheirNodeHasMissed) {
  write_unheard(removal());
  EXPECT_EQ(finish(increment(1)), 1);
}

TEST_F(Offers, OneThatNobodyTookBringsNothingBack) {
  write_unheard(removal());
  EXPECT_EQ(finish(increment(1), /*hanging=*/3), kError);
  EXPECT_EQ(finish(increment(1)), 1);
}

TEST_F(Offers, WhatWritesNothingLooks) {
  write_unheard(plain(OpKind::kSet, "0"));
  EXPECT_EQ(finish(ask(1, Modification::kIncrement, 0, INT64_MAX)), INT64_MAX);
}

TEST_F(Offers, NoLookPassesThemAtTheirOwnCopy) {
  const ClientToken first = increment(1);
  lose(1, 2);
  shard(2).set_alive(1, false, world.now);
  const ClientToken second = increment(2);
  lose(2, 3);
  shard(2).set_alive(1, true, world.now);
  shard(2).set_alive(3, false, world.now);
  for (int trip = 0; trip < 3; ++trip) {
    deliver(2, 1);
    deliver(1, 2);
  }
  EXPECT_EQ(finish(first), 6);
  EXPECT_EQ(finish(second), 7);
}

TEST_F(Offers, OneCopyThatTakesThemIsEnough) {
  make_one_decline();
  EXPECT_EQ(finish(increment(1)), 6);
}

TEST_F(Offers, OneThatACopyMayHoldIsNotComputedAgain) {
  make_one_decline();
  const ClientToken token = increment(1);
  deliver(1, 3);
  lose(3, 1);
  shard(1).set_alive(3, false, world.now);
  EXPECT_EQ(finish(token), kError);
}

TEST_F(Offers, ACopyThatHangsHoldsTheKeyUpForAMomentAtMost) {
  make_one_decline();
  const uint64_t began_ms = world.now.cluster_ms;
  EXPECT_EQ(finish(increment(1), /*hanging=*/3), kError);
  EXPECT_EQ(finish(increment(1), /*hanging=*/3), 101);
  EXPECT_LT(world.now.cluster_ms, began_ms + 400);
}

TEST_F(Offers, OneThatComesTwiceCountsOnce) {
  const ClientToken token = increment(1);
  for (const NodeId node : {2, 3}) {
    deliver_and_keep(1, node);
    lose(node, 1);
  }
  shard(2).set_alive(1, false, world.now);
  const ClientToken next = increment(2);
  for (int trip = 0; trip < 3; ++trip) {
    deliver(2, 3);
    deliver(3, 2);
  }
  shard(2).set_alive(1, true, world.now);
  EXPECT_EQ(answer(next), 7);
  EXPECT_EQ(finish(token), kError);
}

TEST_F(Offers, TakeAllRequestsThatWereHeld) {
  const uint64_t before = shard(1).metrics().one_trip_writes;
  shard(1).hold_batches();
  increment(1);
  const ClientToken last = increment(1);
  EXPECT_TRUE(shard(1).begin_batches(world.now));
  EXPECT_EQ(finish(last), 7);
  EXPECT_EQ(shard(1).metrics().one_trip_writes, before + 1);
}

TEST_F(Offers, LetAPutOfTheirNodeHaveItsTurn) {
  increment(1);
  const ClientToken put = submit(1, plain(OpKind::kPut, "100"), /*connection=*/2);
  for (int ms = 0; ms < 30; ++ms) {
    deliver_all();
    increment(1);
    pass_ms(1);
  }
  EXPECT_EQ(answer(put), 0);
}

}  // namespace

}  // namespace kindred
