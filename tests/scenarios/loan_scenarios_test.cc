// Owners that serve a key on a loan from its first owner (docs/design/read-modify-writes.md).
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/scenarios/stepped_cluster.h"

namespace kindred {

namespace {

/// Clients at all nodes meet at one fresh key after the other. Each number is answered once.
void race_for_fresh_keys(SteppedCluster& cluster) {
  constexpr NodeId kNodes = SteppedCluster::kNodes;
  auto& random = cluster.world.random;
  std::map<uint64_t, std::vector<std::pair<NodeId, ClientToken>>> sent;  // by key
  for (uint64_t ms = 0; ms < 1200; ++ms) {
    while (ms < 1000 && random() % 3 == 0) {
      const NodeId node = random() % kNodes + 1;
      do {
        sent[ms / 10].emplace_back(node, cluster.increment(node, ms / 10));
      } while (random() % 3 == 0);
    }
    for (NodeId link = 0; link < kNodes * kNodes; ++link) {
      const NodeId from = random() % kNodes + 1;
      cluster.deliver(from, random() % kNodes + 1);
    }
    cluster.pass_ms(1);
  }
  for (const auto& [key, requests] : sent) {
    std::map<NodeId, int64_t> last;
    std::set<int64_t> answers;
    for (const auto& [node, token] : requests) {
      const int64_t answer = cluster.answer(token);
      ASSERT_GT(answer, std::exchange(last[node], answer)) << "key " << key << " at node " << node;
      ASSERT_TRUE(answers.insert(answer).second);
    }
    ASSERT_EQ(*answers.rbegin(), std::ssize(requests));
  }
}

TEST(LoanRaces, NothingFailsWhereNothingIsBroken) {
  for (uint64_t seed = 1; seed <= 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    SteppedCluster cluster(seed);
    cluster.world.pending_loads_of_100 = seed % 2 * 30;
    race_for_fresh_keys(cluster);
    EXPECT_GT(cluster.shard(2).metrics().key_loans, 0U);
    EXPECT_GT(cluster.shard(2).metrics().key_loans_failed, 0U);
  }
}

class Loans : public testing::Test, public SteppedCluster {};

TEST_F(Loans, AKeyThatNobodyElseWantsTakesTwoTrips) {
  int64_t count = 0;
  for (const NodeId node : {2, 3, 3, 2}) {
    const ClientToken token = increment(node);
    for (int trip = 0; trip < 2; ++trip) {
      deliver(node, 1);
      deliver(1, node);
    }
    EXPECT_EQ(answer(token), ++count);
    deliver_all();
    pass_ms(1);
  }
}

TEST_F(Loans, AKeyIsLentToOneAndTheOtherAsksNoMoreForAWhile) {
  const ClientToken first = increment(2);
  pass_ms(1);
  const ClientToken second = increment(3);
  deliver_all();
  const ClientToken third = increment(3);
  deliver_all();
  EXPECT_EQ(std::vector({answer(first), answer(second), answer(third)}),
            std::vector<int64_t>({1, 2, 3}));
  EXPECT_EQ(shard(3).metrics().key_loans, 0U);
  EXPECT_EQ(shard(3).metrics().key_loans_failed, 1U);
  pass_ms(1000);
  increment(3);
  deliver_all();
  EXPECT_EQ(shard(3).metrics().key_loans, 1U);
}

TEST_F(Loans, AKeyWhoseWriteIsUnderWayIsNotLent) {
  increment(1);
  deliver(1, 2);
  deliver(2, 1);
  pass_ms(1);
  const ClientToken token = increment(3);
  deliver(3, 1);
  deliver_all();
  EXPECT_EQ(answer(token), 2);
  EXPECT_EQ(shard(3).metrics().key_loans, 0U);
}

TEST_F(Loans, OneThatWritesNothingLetsNobodyWait) {
  ask(2, Modification::kPersist);
  deliver(2, 1);
  const ClientToken token = increment(1);
  deliver_all();
  EXPECT_EQ(answer(token), 1);
}

TEST_F(Loans, ABorrowerThatIsLateGetsItsWriteThrough) {
  const ClientToken late = increment(3);
  deliver(3, 1);
  const ClientToken next = increment(1);
  pass_ms(60, /*hanging=*/3);
  deliver_all(/*hanging=*/3);
  deliver_all();
  EXPECT_EQ(answer(late), 1);
  EXPECT_EQ(answer(next), 2);
}

TEST_F(Loans, ABorrowerThatHangsIsPassedOver) {
  const ClientToken late = increment(3);
  deliver(3, 1);
  const ClientToken next = increment(2);
  for (int tick = 0; tick < 30; ++tick) {
    deliver_all(/*hanging=*/3);
    pass_ms(5, /*hanging=*/3);
  }
  EXPECT_EQ(answer(next), 1);
  deliver_all();
  EXPECT_EQ(answer(late), kError);
}

TEST_F(Loans, OneLastsWhileItsWriteIsSentAgainUnderANewEpoch) {
  const ClientToken borrowed = increment(2);
  deliver(2, 1);
  deliver(1, 2);
  deliver(2, 1);
  world.document.epochs.assign(exchange_test::kPartitions, ++world.document.epoch);
  world.install(1);
  pass_ms(1);
  const ClientToken next = increment(3);
  deliver(3, 1);
  deliver(1, 3);
  deliver_all();
  EXPECT_EQ(answer(borrowed), 1);
  EXPECT_EQ(answer(next), 2);
}

TEST_F(Loans, ALenderThatHangsFailsNoRequest) {
  const ClientToken token = increment(3);
  for (int tick = 0; tick < 50; ++tick) {
    pass_ms(5, /*hanging=*/1);
    deliver_all(/*hanging=*/1);
  }
  EXPECT_EQ(answer(token), 1);
}

TEST_F(Loans, TheBorrowersCopyRefusesWhatWasComputedBeforeItsLook) {
  shard(2).set_alive(1, false, world.now);
  const ClientToken earlier = increment(2);
  deliver(2, 3);
  deliver(3, 2);
  pass_ms(1);
  const ClientToken borrowed = increment(3);
  deliver(3, 1);
  deliver(1, 3);
  deliver_all();
  EXPECT_EQ(answer(borrowed), 1);
  EXPECT_EQ(answer(earlier), kError);
}

TEST_F(Loans, WhatGrowsLargeGoesToTheFirstOwnerAtOnce) {
  const ClientToken token = ask(2, Modification::kSetRange, 0, 1'000'000);
  deliver_all();
  EXPECT_EQ(answer(token), 1'000'001);
  EXPECT_EQ(shard(2).metrics().passed_on_requests, 1U);
}

TEST_F(Loans, AnOwnerWithAFullDiskLendsNothing) {
  shard(1).set_storage(StorageTrouble::kFull);
  const ClientToken token = increment(3);
  deliver_all();
  EXPECT_EQ(answer(token), 1);
  EXPECT_EQ(shard(3).metrics().key_loans, 0U);
}

TEST_F(Loans, AnOwnerThatIsAlwaysLateIsAskedEverMoreSeldom) {
  for (uint64_t second = 0; second < 60; ++second) {
    const ClientToken token = increment(3, second);
    pass_ms(200);
    deliver_all();
    EXPECT_EQ(answer(token), 1);
    pass_ms(800);
  }
  EXPECT_EQ(shard(3).metrics().key_loans_failed, 4U);
}

TEST_F(Loans, AnOwnerOfTheVersionBeforeIsAskedForNone) {
  shard(2).set_skills(1, {.loans = false});
  const ClientToken token = increment(2);
  deliver_all();
  EXPECT_EQ(answer(token), 1);
  EXPECT_EQ(shard(2).metrics().key_loans + shard(2).metrics().key_loans_failed, 0U);
}

}  // namespace

}  // namespace kindred
