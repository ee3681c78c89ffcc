#include "tests/sim/checkers/serial_history.h"

#include <gtest/gtest.h>

namespace kindred::sim {
namespace {

class SerialHistory : public testing::Test {
 protected:
  using enum Command::Kind;
  static constexpr int64_t kA = kTokenSpacing;
  static constexpr int64_t kB = 2 * kTokenSpacing;
  static constexpr uint64_t kOpen = Transaction::kUnknown;
  static constexpr uint32_t kList = 2;

  Transaction& add(uint64_t began, uint64_t ended, std::vector<Command> commands) {
    history_.push_back({.began_us = began,
                        .ended_us = ended,
                        .commands = std::move(commands),
                        .id = history_.size()});
    return history_.back();
  }
  /// Whether the history is accepted if the three keys end with these contents.
  bool may_leave(int64_t first, int64_t second = 0, std::vector<int64_t> list = {}) {
    add(100, 100,
        {{kGet, 0, 0, first}, {kGet, 1, 0, second}, {kRange, kList, 0, 0, std::move(list)}});
    verdict_ = check_serializable(history_, 3);
    history_.pop_back();
    return verdict_.violation.empty();
  }

  std::vector<Transaction> history_;
  SerialVerdict verdict_;
};

TEST_F(SerialHistory, OnlyConcurrentWritesMayBeReordered) {
  add(1, 4, {{kSet, 0, kA}});
  add(3, 5, {{kSet, 0, kB}});
  EXPECT_TRUE(may_leave(kA));
  EXPECT_TRUE(may_leave(kB));
  history_[0].ended_us = 2;
  EXPECT_FALSE(may_leave(kA));
}

TEST_F(SerialHistory, RejectsALostUpdate) {
  add(1, 4, {{kIncrement, 0}});
  add(1, 4, {{kIncrement, 0}});
  EXPECT_FALSE(may_leave(1));
  EXPECT_FALSE(may_leave(2));
  history_[0].commands[0].seen = 1;
  EXPECT_TRUE(may_leave(2));
}

TEST_F(SerialHistory, RejectsWriteSkew) {
  add(1, 4, {{kGet, 1}, {kSet, 0, kA}});
  add(1, 4, {{kGet, 0}, {kSet, 1, kB}});
  EXPECT_FALSE(may_leave(kA, kB));
}

TEST_F(SerialHistory, RejectsTwoOwnersOfALock) {
  add(1, 4, {{kSetIfAbsent, 0, kA}});
  add(1, kOpen, {{kSetIfAbsent, 0, kB}});
  EXPECT_TRUE(may_leave(kA));
  EXPECT_FALSE(may_leave(kB));
  add(1, kOpen, {{kGetDelete, 0}});
  EXPECT_TRUE(may_leave(kB));
}

TEST_F(SerialHistory, RejectsAValueThatNobodyWrote) {
  EXPECT_FALSE(may_leave(kA));
}

TEST_F(SerialHistory, AnUnknownTransactionIsAtomic) {
  add(1, kOpen, {{kGetSet, 0, kA}, {kGetSet, 1, kB}});
  EXPECT_TRUE(may_leave(0, 0));
  EXPECT_TRUE(may_leave(kA, kB));
  EXPECT_FALSE(may_leave(kA, 0));
}

TEST_F(SerialHistory, AnUnknownIncrementCountsAtMostOnceAndNotBeforeItBegan) {
  add(5, kOpen, {{kIncrement, 0}});
  EXPECT_TRUE(may_leave(0));
  EXPECT_TRUE(may_leave(1));
  EXPECT_FALSE(may_leave(2));
  add(1, 2, {{kGet, 0, 0, 1}});
  EXPECT_FALSE(may_leave(1));
}

TEST_F(SerialHistory, OnlyALeaderlessSetMayTakeEffectTwice) {
  add(1, 9, {{kSet, 0, kA}}).is_plain = true;
  add(2, 3, {{kGetDelete, 0, 0, kA}});
  EXPECT_FALSE(may_leave(kA));
  history_[0].is_leaderless = true;
  EXPECT_TRUE(may_leave(kA));
  EXPECT_EQ(verdict_.exempt, 1U);
  EXPECT_EQ(verdict_.checked, 2U);
  add(10, 11, {{kGetSet, 0, kB}});
  EXPECT_FALSE(may_leave(0));
}

TEST_F(SerialHistory, AGetMayGoBackwardsOnlyBesideALeaderlessSet) {
  add(1, 9, {{kSet, 0, kA}});
  add(2, 3, {{kGet, 0, 0, kA}}).is_plain = true;
  add(4, 5, {{kGet, 0}}).is_plain = true;
  EXPECT_FALSE(may_leave(kA));
  history_[0].is_plain = true;
  EXPECT_FALSE(may_leave(kA));
  history_[0].is_leaderless = true;
  EXPECT_TRUE(may_leave(kA));
}

TEST_F(SerialHistory, APipelineKeepsItsOrderAcrossKeys) {
  add(1, 9, {{kSet, 0, kA}});
  add(1, 9, {{kSet, 1, kB}});
  add(2, 3, {{kGet, 0}, {kGet, 1, 0, kB}});
  EXPECT_TRUE(may_leave(kA, kB));
  history_[0].pipeline = history_[1].pipeline = 1;
  EXPECT_FALSE(may_leave(kA, kB));
}

TEST_F(SerialHistory, AListKeepsItsElementsInOrder) {
  add(1, 2, {{kPush, kList, kA, 1}});
  add(3, 4, {{kPush, kList, kB, 2}});
  EXPECT_TRUE(may_leave(0, 0, {kA, kB}));
  EXPECT_FALSE(may_leave(0, 0, {kB, kA}));
  add(5, 6, {{kPop, kList, 0, kB}});
  EXPECT_FALSE(may_leave(0, 0, {kA}));
  EXPECT_FALSE(may_leave(0));
  add(5, kOpen, {{kPop, kList}});
  EXPECT_TRUE(may_leave(0));
}

TEST_F(SerialHistory, OrdersManyConcurrentPushesWithinItsBudget) {
  std::vector<int64_t> reversed;
  for (int64_t token = kA; token <= 12 * kA; token += kA) {
    add(1, kOpen, {{kPush, kList, token}});
    reversed.insert(reversed.begin(), token);
  }
  EXPECT_TRUE(may_leave(0, 0, reversed));
}

TEST_F(SerialHistory, ALeaderlessPushIsDeliveredExactlyOnce) {
  add(1, 2, {{kPush, kList, kA, 1}}).is_leaderless = true;
  add(3, 4, {{kPop, kList}});
  EXPECT_TRUE(may_leave(0, 0, {kA}));
  EXPECT_FALSE(may_leave(0));
  add(5, 6, {{kPop, kList, 0, kA}});
  EXPECT_TRUE(may_leave(0));
  EXPECT_FALSE(may_leave(0, 0, {kA}));
}

}  // namespace
}  // namespace kindred::sim
