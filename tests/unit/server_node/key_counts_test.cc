#include "server/node/cluster/key_counts.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "replication/base/fields.h"

// Tests whose counts DBSIZE accepts.

namespace kindred {
namespace {

constexpr uint32_t kTimeoutMs = 1000;
constexpr uint64_t kCountingWaitUs = 5'000'000;
constexpr uint64_t kEpoch = 7;
constexpr uint64_t kNextRoundUs = 50'000;

/// Acts as node 9, which stores nothing. Nodes 1 to 3 hold the only partition, and node 3 is in
/// another site.
class KeyCountsTest : public testing::Test {
 protected:
  KeyCountsTest() {
    surveys_.set_members(9, {{1, true}, {2, true}, {3, true, true}});
    surveys_.serve(survey::Topic::kKeyCount, [](NodeId, const auto&, const auto& respond) {
      respond(codec::encode(node::KeyCountAnswer{kEpoch}));
    });
  }

  void begin(coordinator::ScanQuorum quorum = {2, 0, false}) {
    node::count_cluster_keys(surveys_, {0, kEpoch, {quorum}, kTimeoutMs, kCountingWaitUs}, now_us_,
                             [this](const auto& counts) { result_ = counts; });
    pass(0);
  }
  void pass(uint64_t us) {
    const uint64_t until_us = now_us_ + us;
    while (surveys_.next_deadline_us() <= until_us) {
      now_us_ = std::max(now_us_, surveys_.next_deadline_us());
      surveys_.tick(now_us_);
    }
    now_us_ = until_us;
  }
  void answer(NodeId from, const node::KeyCountAnswer& given) {
    surveys_.receive(
        from, survey::Reply{survey_id_, survey::Topic::kKeyCount, codec::encode(given)}, now_us_);
  }
  void count(NodeId from, uint64_t keys, uint64_t root, std::vector<uint64_t> earlier = {}) {
    answer(from, {kEpoch, false, {{0, keys, root, std::move(earlier)}}});
  }
  bool has_result(std::optional<uint64_t> keys) const {
    return result_ && *result_ && **result_ == node::PartitionCounts{keys};
  }

  std::optional<Result<node::PartitionCounts>> result_;
  uint64_t now_us_ = 0;
  uint64_t survey_id_ = 0;
  survey::Surveys surveys_{0, [this](std::span<const NodeId>, const survey::Message& message) {
                             survey_id_ = std::get<survey::Request>(message).id;
                           }};
};

TEST_F(KeyCountsTest, AQuorumOfEqualReplicasIsEnough) {
  begin();
  count(1, 10, 0xa);
  count(1, 10, 0xa);
  EXPECT_FALSE(result_);
  count(2, 10, 0xa);
  EXPECT_TRUE(has_result(10));
}

TEST_F(KeyCountsTest, TheReplicaThatIsAheadDecides) {
  begin();
  count(1, 10, 0xa);
  count(2, 9, 0xb, {0xa});
  EXPECT_TRUE(has_result(9));
}

TEST_F(KeyCountsTest, ReplicasWithDifferentWritesLeaveThePartitionToAScan) {
  begin();
  for (int round = 0; round < 10 && !result_; ++round) {
    count(1, 10, 0xa);
    count(2, 10, 0xb);
    answer(3, {kEpoch + 1, false, {{0, 10, 0xa}}});
    pass(kNextRoundUs);
  }
  EXPECT_TRUE(has_result(std::nullopt));
}

TEST_F(KeyCountsTest, AnotherSiteDoesNotReplaceTheLocalReplicas) {
  begin({2, 2, false});
  count(3, 10, 0xa);
  count(1, 10, 0xa);
  EXPECT_FALSE(result_);
  count(2, 11, 0xb, {0xa});
  EXPECT_TRUE(has_result(11));
}

TEST_F(KeyCountsTest, NodesThatAreCountingAreAwaitedForALimitedTime) {
  begin();
  while (!result_ && now_us_ < 2 * kCountingWaitUs) {
    for (const NodeId from : {1, 2, 3}) {
      answer(from, {kEpoch, true});
    }
    pass(kNextRoundUs);
  }
  EXPECT_EQ(now_us_, kCountingWaitUs + kNextRoundUs);
  EXPECT_TRUE(has_result(std::nullopt));
}

TEST_F(KeyCountsTest, ATimeoutIsAnError) {
  begin();
  count(1, 10, 0xa);
  pass(kTimeoutMs * 1000);
  ASSERT_TRUE(result_ && !*result_);
  EXPECT_TRUE(result_->error().starts_with("NOQUORUM read"));
  EXPECT_EQ(surveys_.next_deadline_us(), survey::kNever);
}

}  // namespace
}  // namespace kindred
