// Small messages can overtake large ones, so a large message in transit is not sent again. That
// must not delay the repetition of any other message.

#include <gtest/gtest.h>

#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class LargeMessages : public LeaderCluster {
 protected:
  static constexpr uint64_t kPromptMs = 200;  // The request timeout is five times as long.

  Operation large_write() const {
    return modify(StringCall::kAppend, std::string(kLargeValueBytes, 'v'), kOther);
  }
  static bool is_large(const Message& message) {
    return carries_entries(message) &&
           leader_body<AppendRequest>(message)->entries.front()->bytes() > kLargeValueBytes;
  }
  bool is_answered_promptly(ClientToken token) {
    return run_until([&] { return is_answered(token); }, kPromptMs) &&
           await(token).code == OutcomeCode::kOk;
  }
};

TEST_F(LargeMessages, AnOvertakenEntryIsSentOnceAndTheEntriesBehindItFollowAtOnce) {
  world_.peer(1).stalls_checkpoints = true;  // Otherwise node 3 would skip the entries.
  int large_messages = 0;
  // Delay the large entry on its way to node 3, which must then refuse the entries behind it.
  delay([&](const Message& message) { return is_large(message) && ++large_messages == 2; });
  run(1, large_write());
  run(1, increment());
  pass_ms(100);
  EXPECT_EQ(large_messages, 2);
  EXPECT_EQ(shown(stored(3)), "nil");
  heal();
  isolate(2);
  EXPECT_TRUE(is_answered_promptly(submit(1, increment())));
}

TEST_F(LargeMessages, ALostEntryIsSentAgainWhileAnotherFollowerReceivesALargeOne) {
  isolate(3);
  run(1, increment());
  heal();
  isolate(2);
  EXPECT_TRUE(is_answered_promptly(submit(1, large_write())));
}

TEST_F(LargeMessages, AnEntryThatAFollowerCouldNotStoreIsSentAgainAtOnce) {
  isolate(2);
  shard(3).set_storage(StorageFault::kFull);
  const ClientToken token = submit(1, large_write());
  pass_ms(20);
  EXPECT_FALSE(is_answered(token));
  shard(3).set_storage(StorageFault::kNone);
  EXPECT_TRUE(run_until([&] { return is_answered(token); }, 2 * kPromptMs));
}

TEST_F(LargeMessages, ASteadyLoadOfLargeWritesDelaysADrainOnlyForAWhile) {
  const auto leads_after_ms = [this](int ms) {
    for (int passed = 0; passed < ms; passed += 500) {
      run(2, large_write());
      pass_ms(500);
    }
    return shard(1).metrics().led_partitions != 0;
  };
  world_.peer(1).stalls_checkpoints = true;
  run(1, large_write());
  shard(1).yield();
  EXPECT_TRUE(leads_after_ms(2000));
  EXPECT_FALSE(leads_after_ms(2000));
}

// Large replies are not logged, so the next leader could not answer the client instead.
TEST_F(LargeMessages, AHandoverPausesForTheReplyToTheLastLargeWrite) {
  uint64_t handed_over_us = 0;
  world_.observe = [&](NodeId, const Message& message) {
    const auto* request = leader_body<FindLeader>(message);
    if (request != nullptr && request->is_transfer && handed_over_us == 0) {
      handed_over_us = world_.now.mono_us;
    }
  };
  world_.peer(1).stalls_checkpoints = true;
  run(1, large_write());
  shard(1).yield();
  for (int write = 0; write < 6; ++write) {  // The drain's patience ends after the last of them.
    pass_ms(490);
    run(2, large_write());
  }
  const uint64_t answered_us = world_.now.mono_us;
  ASSERT_EQ(handed_over_us, 0U);
  ASSERT_TRUE(run_until([&] { return handed_over_us != 0; }, 500));
  EXPECT_GE(handed_over_us - answered_us, kPromptMs * 1000);
  world_.observe = nullptr;
}

TEST_F(LargeMessages, ALostVoteIsRequestedAgainWhileALargeOneArrives) {
  int slow_votes = 0;
  int other_votes = 0;
  world_.drops = [&](NodeId from, NodeId to, const Message& message) {
    const auto* vote = leader_body<VoteReply>(message);
    if (vote == nullptr || vote->term == 0) {
      return false;
    }
    if (from == 2) {
      world_.peer(to).transfers[std::get<LeaderMessage>(message).id] = world_.now.mono_us;
      ++slow_votes;
      return true;
    }
    return ++other_votes == 1;
  };
  advance_epoch();
  EXPECT_TRUE(is_answered_promptly(submit(1, increment())));
  EXPECT_EQ(slow_votes, 1);
  world_.drops = nullptr;
}

}  // namespace
}  // namespace kindred::leader_test
