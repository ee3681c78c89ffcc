#include "server/node/cluster/key_counts.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/fields.h"

// Tests which nodes DBSIZE queries and how it handles unresponsive ones.

namespace kindred {
namespace {

constexpr uint32_t kTimeoutMs = 1000;
constexpr uint64_t kTimeoutUs = 500'000;
constexpr uint64_t kCountingWaitUs = 60'000'000;
constexpr uint64_t kNextRoundUs = 50'000;

/// Acts as node 9, which stores nothing.
class KeyCountsTest : public testing::Test {
 protected:
  struct Asked {
    NodeId holder = 0;
    uint64_t query_id = 0;
    std::vector<uint16_t> partitions;
  };

  KeyCountsTest() { set_down({}); }

  void set_down(const std::set<NodeId>& down) {
    surveys_.set_members(9,
                         {{1, !down.contains(1)}, {2, !down.contains(2)}, {3, !down.contains(3)}});
  }
  void begin(uint8_t quorum = 1) {
    const auto reachable = [this](uint16_t partition) {
      std::vector<NodeId> nodes = owners_[partition];
      std::erase_if(nodes, [this](NodeId node) { return !surveys_.is_live(node); });
      return nodes;
    };
    node::count_cluster_keys(surveys_,
                             {0, {quorum, quorum, quorum}, reachable, kTimeoutMs, kCountingWaitUs},
                             now_us_, [this](const Result<uint64_t>& keys) {
                               keys ? void(total_ = *keys) : void(error_ = keys.error());
                             });
    tick(now_us_);
  }
  /// Runs the timers that are due until `until_us`.
  void tick(uint64_t until_us) {
    while (surveys_.next_deadline_us() <= until_us) {
      now_us_ = std::max(now_us_, surveys_.next_deadline_us());
      surveys_.tick(now_us_);
    }
    now_us_ = until_us;
  }
  void answer(Asked query, node::KeyCountAnswer keys) {
    surveys_.receive(query.holder,
                     survey::Reply{query.query_id, survey::Topic::kKeyCount, codec::encode(keys)},
                     now_us_);
  }
  bool is_idle() {
    surveys_.tick(now_us_);
    return surveys_.next_deadline_us() == survey::kNever;
  }
  /// Records a request unless it is a repetition.
  void send(std::span<const NodeId> nodes, const survey::Message& message) {
    const auto& request = std::get<survey::Request>(message);
    if (asked_.empty() || request.id > asked_.back().query_id) {
      asked_.push_back(
          {nodes[0], request.id, codec::decode<node::KeyCountRequest>(request.body)->partitions});
    }
  }

  std::map<uint16_t, std::vector<NodeId>> owners_ = {{0, {1, 2}}, {1, {1, 2}}, {2, {2, 3}}};
  std::vector<Asked> asked_;
  std::optional<uint64_t> total_;
  std::string error_;
  uint64_t now_us_ = 0;
  survey::Surveys surveys_{0, std::bind_front(&KeyCountsTest::send, this)};
};

TEST_F(KeyCountsTest, AnotherReplicaAnswersForANodeThatIsStillCounting) {
  begin();
  answer(asked_[0], std::nullopt);
  answer(asked_[1], 5);
  EXPECT_FALSE(total_);
  tick(kNextRoundUs);
  EXPECT_EQ(asked_.back().holder, 2U);
  answer(asked_.back(), 10);
  EXPECT_EQ(total_, 15U);
}

TEST_F(KeyCountsTest, TheOnlyCompleteReplicaIsAwaitedForALimitedTime) {
  owners_[0] = owners_[1] = {1};
  begin();
  answer(asked_[0], std::nullopt);
  answer(asked_[1], 5);
  while (error_.empty() && now_us_ < 2 * kCountingWaitUs) {
    tick(now_us_ + kNextRoundUs);
    ASSERT_EQ(asked_.back().holder, 1U);
    answer(asked_.back(), std::nullopt);
  }
  EXPECT_EQ(now_us_, kCountingWaitUs);
  EXPECT_TRUE(error_.starts_with("LOADING "));
  EXPECT_FALSE(total_);
}

TEST_F(KeyCountsTest, EachPartitionIsAskedForOnceAtItsFirstReplica) {
  begin();
  ASSERT_EQ(asked_.size(), 2U);
  EXPECT_EQ(asked_[0].holder, 1U);
  EXPECT_EQ(asked_[0].partitions, (std::vector<uint16_t>{0, 1}));
  EXPECT_EQ(asked_[1].holder, 2U);
  answer(asked_[0], 10);
  EXPECT_FALSE(total_);
  answer(asked_[1], 5);
  EXPECT_EQ(total_, 15U);
  EXPECT_TRUE(is_idle());
}

TEST_F(KeyCountsTest, AnUnresponsiveNodeIsReplacedAndItsLateReplyIgnored) {
  begin();
  answer(asked_[1], 5);
  tick(kTimeoutUs - 1);
  EXPECT_EQ(asked_.size(), 2U);
  tick(kTimeoutUs);
  ASSERT_EQ(asked_.size(), 3U);
  EXPECT_EQ(asked_[2].holder, 2U);
  EXPECT_EQ(asked_[2].partitions, (std::vector<uint16_t>{0, 1}));
  answer(asked_[0], 1000);
  answer(asked_[2], 10);
  EXPECT_EQ(total_, 15U);
}

TEST_F(KeyCountsTest, ANodeThatGoesDownIsGivenUpAtOnce) {
  begin();
  set_down({2});
  tick(1);
  ASSERT_EQ(asked_.size(), 3U);
  EXPECT_EQ(asked_[2].holder, 3U);
  EXPECT_EQ(asked_[2].partitions, (std::vector<uint16_t>{2}));
}

TEST_F(KeyCountsTest, ASlowNodeIsWaitedForIfThereIsNoOther) {
  owners_[2] = {2};
  begin();
  answer(asked_[0], 10);
  tick(kTimeoutUs);
  EXPECT_EQ(asked_.size(), 2U);
  answer(asked_[1], 5);
  EXPECT_EQ(total_, 15U);
}

TEST_F(KeyCountsTest, LosingTheLastReplicaFailsImmediately) {
  owners_[2] = {2};
  begin();
  set_down({2});
  tick(1);
  EXPECT_TRUE(error_.starts_with("NOREPLICAS "));
}

TEST_F(KeyCountsTest, AMinorityFailsEvenBeforeTheOthersAreKnownToBeDown) {
  owners_ = {{0, {1, 2, 3}}, {1, {2, 3, 1}}, {2, {3, 1, 2}}};
  begin(2);
  answer(asked_[0], 10);
  tick(kTimeoutUs);
  EXPECT_EQ(asked_.size(), 3U);
  set_down({2, 3});
  tick(kTimeoutUs + 1);
  EXPECT_TRUE(std::exchange(error_, "").starts_with("NOREPLICAS "));
  begin(2);
  EXPECT_TRUE(error_.starts_with("NOREPLICAS "));
}

TEST_F(KeyCountsTest, ATimeoutIsAnError) {
  begin();
  answer(asked_[0], 10);
  tick(kTimeoutUs);
  tick(kTimeoutMs * 1000);
  EXPECT_FALSE(total_);
  EXPECT_TRUE(error_.starts_with("NOQUORUM read R=1 answered=0 within 1000 ms")) << error_;
  EXPECT_TRUE(is_idle());
}

TEST_F(KeyCountsTest, AnUnreachablePartitionFailsImmediately) {
  set_down({2, 3});
  begin();
  EXPECT_TRUE(error_.starts_with("NOREPLICAS "));
  EXPECT_TRUE(is_idle());
}

}  // namespace
}  // namespace kindred
