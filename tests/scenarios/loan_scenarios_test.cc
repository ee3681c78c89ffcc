// Owners that serve a key on a loan from its first owner (docs/design/read-modify-writes.md).
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/unit/node/exchange_world.h"

namespace kindred {

namespace {

/// Node 1 is the first owner of all keys, 2 and 3 are the others, and 4 holds none. A message
/// arrives only when its link is told to deliver.
class LendingCluster {
 public:
  static constexpr NodeId kNodes = 4;
  static constexpr int64_t kUnanswered = -1;
  static constexpr int64_t kError = -2;

  explicit LendingCluster(uint64_t seed = 1) : world(seed, kNodes, 3) {
    world.settle();
    world.carry = [this](NodeId from, NodeId to, std::function<void()> arrival) {
      links_[{from, to}].push_back(std::move(arrival));
    };
  }

  /// Each node has one client, which sends ahead.
  ClientToken ask(NodeId node, Modification what, uint64_t key = 0, int64_t number = 1) {
    Operation operation;
    operation.key = world.key(key);
    operation.kind = OpKind::kModify;
    operation.modification = what;
    operation.integer = number;
    operation.value = Value::borrowed(what == Modification::kSetRange ? "x" : "");
    asked_at_[++world.tokens] = node;
    shard(node).submit(world.tokens, operation, world.now, /*connection=*/1);
    return world.tokens;
  }
  ClientToken increment(NodeId node, uint64_t key = 0) {
    return ask(node, Modification::kIncrement, key);
  }
  int64_t answer(ClientToken token) {
    const auto& outcomes = world.peer(asked_at_.at(token)).outcomes;
    const auto found = outcomes.find(token);
    return found == outcomes.end()                  ? kUnanswered
           : found->second.code == OutcomeCode::kOk ? found->second.integer
                                                    : kError;
  }

  /// All that is on the link now. False where that is nothing.
  bool deliver(NodeId from, NodeId to) {
    const auto arrivals = std::exchange(links_[{from, to}], {});
    for (const auto& arrival : arrivals) {
      arrival();
    }
    world.deliver_all();
    shard(to).wake_clients(world.now);
    return !arrivals.empty();
  }
  /// Until all is still, while no time passes. `hanging` hears nothing.
  void deliver_all(NodeId hanging = 0) {
    for (bool any = true; std::exchange(any, false);) {
      for (NodeId link = 0; link < kNodes * kNodes; ++link) {
        const NodeId to = link % kNodes + 1;
        any = (to != hanging && deliver(link / kNodes + 1, to)) || any;
      }
    }
  }
  void pass_ms(uint64_t ms, NodeId hanging = 0) {
    world.now.mono_us += ms * 1000;
    world.now.cluster_ms += ms;
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (node != hanging) {
        shard(node).tick(world.now);
        shard(node).wake_clients(world.now);
      }
    }
  }
  Shard& shard(NodeId node) { return world.peer(node).shard(); }

  exchange_test::World world;

 private:
  std::map<ClientToken, NodeId> asked_at_;
  std::map<std::pair<NodeId, NodeId>, std::deque<std::function<void()>>> links_;
};

/// Clients at all nodes meet at one fresh key after the other. Each number is answered once.
void race_for_fresh_keys(LendingCluster& cluster) {
  constexpr NodeId kNodes = LendingCluster::kNodes;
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
    LendingCluster cluster(seed);
    cluster.world.pending_loads_of_100 = seed % 2 * 30;
    race_for_fresh_keys(cluster);
    EXPECT_GT(cluster.shard(2).metrics().key_loans, 0U);
    EXPECT_GT(cluster.shard(2).metrics().key_loans_failed, 0U);
  }
}

class Loans : public testing::Test, public LendingCluster {};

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
