#include "replication/membership/changes/group_plan.h"

#include <gtest/gtest.h>

#include <set>

#include "replication/membership/changes/move_driver.h"
#include "tests/unit/membership/ring_plans.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

ClusterConfig grouped(std::size_t members, uint32_t per_replica_set) {
  ClusterConfig config = founded(members, 64, 3);
  form_groups(per_replica_set, &config);
  return config;
}

std::size_t count_groups(const ClusterConfig& config) {
  std::set<uint16_t> groups;
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    groups.insert(config.log_groups.group_of(partition));
  }
  return groups.size();
}

ClusterConfig with_merges_begun(const ClusterConfig& config) {
  ClusterConfig next = next_config(config);
  merge_groups(&next);
  start_moves(&next);
  return next;
}

TEST(GroupPlan, EachReplicaSetHasTheConfiguredNumberOfGroups) {
  EXPECT_EQ(count_groups(grouped(1, 1)), 1U);
  EXPECT_EQ(count_groups(grouped(3, 1)), 1U);
  EXPECT_EQ(count_groups(grouped(3, 5)), 5U);
  EXPECT_EQ(count_groups(grouped(4, 1)), 4U);
}

TEST(GroupPlan, AMoveWaitsForItsTransfer) {
  const ClusterConfig joined = after(grouped(3, 1), join_of(4));
  EXPECT_EQ(count_groups(joined), 4U);
  Progress progress = all_done(joined);
  for (auto& [member, report] : progress) {
    --report.released.at(0).grouping;  // This release was for an earlier transfer.
  }
  ClusterConfig next = next_config(joined);
  EXPECT_FALSE(advance_moves(progress, 2, &next));
  const ClusterConfig done = settled(joined);
  EXPECT_TRUE(done.moves.empty());
  EXPECT_FALSE(done.log_groups.has_transfers());
}

TEST(GroupPlan, GroupsMergeAfterANodeHasLeft) {
  const ClusterConfig merging = with_merges_begun(settled(after(grouped(4, 1), leave_of(4))));
  EXPECT_EQ(count_groups(merging), 1U);
  const std::set<uint16_t> sources = merging.log_groups.sources();
  ASSERT_EQ(sources.size(), 3U);
  EXPECT_TRUE(merging.log_groups.has_log(*sources.begin()));
  EXPECT_FALSE(settled(merging).log_groups.has_log(*sources.begin()));
}

TEST(GroupPlan, ALogThatHasEndedBeginsAfresh) {
  ClusterConfig config = grouped(3, 2);
  const uint64_t first_epoch = config.epoch;
  for (const uint32_t wanted : {1U, 2U, 3U}) {
    config = next_config(config);
    config.log_groups.per_replica_set = wanted;
    start_moves(&config);
    config = settled(with_merges_begun(settled(config)));
    EXPECT_EQ(count_groups(config), wanted);
    EXPECT_EQ(config.log_groups.lanes, wanted);
  }
  EXPECT_FALSE(config.log_groups.is_current(1, first_epoch));
}

}  // namespace
}  // namespace kindred::membership_test
