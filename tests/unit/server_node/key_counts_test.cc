#include "server/node/cluster/key_counts.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <utility>

// Tests which nodes DBSIZE queries and how it handles unresponsive ones.

namespace kindred {
namespace {

constexpr uint32_t kTimeoutMs = 1000;
constexpr uint64_t kTimeoutUs = 500'000;

class Ports final : public node::KeyCountPorts {
 public:
  struct Asked {
    NodeId holder = 0;
    uint64_t query_id = 0;
    std::vector<uint16_t> partitions;
  };

  std::vector<NodeId> reachable_replicas(uint16_t partition) override {
    std::vector<NodeId> in_reach;
    for (const NodeId owner : owners[partition]) {
      if (!down.contains(owner)) {
        in_reach.push_back(owner);
      }
    }
    return in_reach;
  }
  bool is_node_reachable(NodeId node) override { return !down.contains(node); }
  void ask_count(NodeId holder, uint64_t query_id, DatabaseId,
                 std::vector<uint16_t> partitions) override {
    asked.push_back({holder, query_id, std::move(partitions)});
  }
  void counted(worker::Requester, uint64_t keys) override { total = keys; }
  void count_failed(worker::Requester, std::string_view text) override { error = text; }

  std::map<uint16_t, std::vector<NodeId>> owners;
  std::set<NodeId> down;
  std::vector<Asked> asked;
  std::optional<uint64_t> total;
  std::string error;
};

class KeyCountsTest : public testing::Test {
 protected:
  KeyCountsTest() { ports_.owners = {{0, {1, 2}}, {1, {1, 2}}, {2, {2, 3}}}; }

  void begin(uint8_t quorum = 1) {
    counts_.begin({0, 7}, 0, {quorum, quorum, quorum}, kTimeoutMs, 0);
  }

  Ports ports_;
  node::KeyCounts counts_{ports_};
};

TEST_F(KeyCountsTest, AnotherReplicaAnswersForANodeThatIsStillCounting) {
  begin();
  counts_.answered(ports_.asked[0].query_id, std::nullopt);
  counts_.answered(ports_.asked[1].query_id, 5);
  EXPECT_FALSE(ports_.total);
  counts_.tick(1);
  EXPECT_EQ(ports_.asked.back().holder, 2U);
  counts_.answered(ports_.asked.back().query_id, 10);
  EXPECT_EQ(ports_.total, 15U);
}

TEST_F(KeyCountsTest, TheOnlyCompleteReplicaIsAwaitedForALimitedTime) {
  ports_.owners[0] = ports_.owners[1] = {1};
  begin();
  counts_.answered(ports_.asked[0].query_id, std::nullopt);
  counts_.answered(ports_.asked[1].query_id, 5);
  counts_.tick(node::KeyCounts::kCountingWaitUs - 1);
  EXPECT_EQ(ports_.error, "");
  EXPECT_EQ(ports_.asked.back().holder, 1U);
  counts_.answered(ports_.asked.back().query_id, std::nullopt);
  counts_.tick(node::KeyCounts::kCountingWaitUs);
  EXPECT_TRUE(ports_.error.starts_with("LOADING "));
  EXPECT_FALSE(ports_.total);
}

TEST_F(KeyCountsTest, EachPartitionIsAskedForOnceAtItsFirstReplica) {
  begin();
  ASSERT_EQ(ports_.asked.size(), 2U);
  EXPECT_EQ(ports_.asked[0].holder, 1U);
  EXPECT_EQ(ports_.asked[0].partitions, (std::vector<uint16_t>{0, 1}));
  EXPECT_EQ(ports_.asked[1].holder, 2U);
  counts_.answered(ports_.asked[0].query_id, 10);
  EXPECT_FALSE(ports_.total);
  counts_.answered(ports_.asked[1].query_id, 5);
  EXPECT_EQ(ports_.total, 15U);
  EXPECT_TRUE(counts_.idle());
}

TEST_F(KeyCountsTest, AnUnresponsiveNodeIsReplacedAndItsLateReplyIgnored) {
  begin();
  counts_.answered(ports_.asked[1].query_id, 5);
  counts_.tick(kTimeoutUs - 1);
  EXPECT_EQ(ports_.asked.size(), 2U);
  counts_.tick(kTimeoutUs);
  ASSERT_EQ(ports_.asked.size(), 3U);
  EXPECT_EQ(ports_.asked[2].holder, 2U);
  EXPECT_EQ(ports_.asked[2].partitions, (std::vector<uint16_t>{0, 1}));
  counts_.answered(ports_.asked[0].query_id, 1000);
  counts_.answered(ports_.asked[2].query_id, 10);
  EXPECT_EQ(ports_.total, 15U);
}

TEST_F(KeyCountsTest, ANodeThatGoesDownIsGivenUpAtOnce) {
  begin();
  ports_.down = {2};
  counts_.tick(1);
  ASSERT_EQ(ports_.asked.size(), 3U);
  EXPECT_EQ(ports_.asked[2].holder, 3U);
  EXPECT_EQ(ports_.asked[2].partitions, (std::vector<uint16_t>{2}));
}

TEST_F(KeyCountsTest, ASlowNodeIsWaitedForIfThereIsNoOther) {
  ports_.owners[2] = {2};
  begin();
  counts_.answered(ports_.asked[0].query_id, 10);
  counts_.tick(kTimeoutUs);
  EXPECT_EQ(ports_.asked.size(), 2U);
  counts_.answered(ports_.asked[1].query_id, 5);
  EXPECT_EQ(ports_.total, 15U);
}

TEST_F(KeyCountsTest, LosingTheLastReplicaFailsImmediately) {
  ports_.owners[2] = {2};
  begin();
  ports_.down = {2};
  counts_.tick(1);
  EXPECT_TRUE(ports_.error.starts_with("NOREPLICAS "));
}

TEST_F(KeyCountsTest, AMinorityFailsEvenBeforeTheOthersAreKnownToBeDown) {
  ports_.owners = {{0, {1, 2, 3}}, {1, {2, 3, 1}}, {2, {3, 1, 2}}};
  begin(2);
  counts_.answered(ports_.asked[0].query_id, 10);
  counts_.tick(kTimeoutUs);
  EXPECT_EQ(ports_.asked.size(), 3U);
  ports_.down = {2, 3};
  counts_.tick(kTimeoutUs + 1);
  EXPECT_TRUE(std::exchange(ports_.error, "").starts_with("NOREPLICAS "));
  begin(2);
  EXPECT_TRUE(ports_.error.starts_with("NOREPLICAS "));
}

TEST_F(KeyCountsTest, ATimeoutIsAnError) {
  begin();
  counts_.answered(ports_.asked[0].query_id, 10);
  counts_.tick(kTimeoutUs);
  counts_.tick(kTimeoutMs * 1000);
  EXPECT_FALSE(ports_.total);
  EXPECT_TRUE(ports_.error.starts_with("NOQUORUM read R=1 answered=0 within 1000 ms"))
      << ports_.error;
  EXPECT_TRUE(counts_.idle());
}

TEST_F(KeyCountsTest, AnUnreachablePartitionFailsImmediately) {
  ports_.down = {2, 3};
  begin();
  EXPECT_TRUE(ports_.error.starts_with("NOREPLICAS "));
  EXPECT_TRUE(counts_.idle());
}

}  // namespace
}  // namespace kindred
