#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "replication/membership/changes/move_driver.h"
#include "replication/membership/changes/ring_plan.h"
#include "tests/unit/membership/ring_plans.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

using testing::HasSubstr;
using testing::StartsWith;

TEST(RingPlan, JoinTakesThreeEpochsAndEndsBalanced) {
  const ClusterConfig start = founded(3, 16, 3);
  const ClusterConfig joined = after(start, join_of(4));
  EXPECT_EQ(joined.moves.size(), 12u);
  EXPECT_EQ(joined.ring, start.ring) << "the old owners serve";
  for (const Move& move : joined.moves) {
    EXPECT_EQ(move.phase, MovePhase::kReadOld);
    EXPECT_EQ(joined.epoch_of(move.partition), 2u);
  }
  ClusterConfig read_new = next_config(joined);
  ASSERT_TRUE(advance_moves(all_done(joined), 2, &read_new));
  EXPECT_EQ(read_new.moves.size(), 12u);
  EXPECT_EQ(read_new.moves[0].phase, MovePhase::kReadNew);
  EXPECT_EQ(read_new.epoch_of(read_new.moves[0].partition), 3u);
  ClusterConfig done = next_config(read_new);
  ASSERT_TRUE(advance_moves(all_done(read_new), 2, &done));
  EXPECT_TRUE(done.moves.empty());
  EXPECT_EQ(replicas_on(done, 4), 12u);
  EXPECT_FALSE(advance_moves(all_done(done), 2, &done));
}

TEST(RingPlan, PhaseChangeWaitsForMajoritiesAndBootstrap) {
  const ClusterConfig joined = after(founded(3, 16, 3), join_of(4));
  const PartitionIndex partition = joined.moves[0].partition;
  Progress progress = all_done(joined);
  progress[4].not_bootstrapped = {partition};
  ClusterConfig next = next_config(joined);
  ASSERT_TRUE(advance_moves(progress, 2, &next));
  EXPECT_EQ(next.find_move(partition)->phase, MovePhase::kReadOld);
  EXPECT_EQ(next.epoch_of(partition), joined.epoch);
  EXPECT_EQ(next.moves.back().phase, MovePhase::kReadNew);

  progress = all_done(joined);
  progress[4].epoch = 1;  // bootstrapped, but in an earlier epoch
  next = next_config(joined);
  EXPECT_FALSE(advance_moves(progress, 2, &next));

  progress = all_done(joined);
  progress.erase(1);
  progress.erase(2);
  next = next_config(joined);
  EXPECT_FALSE(advance_moves(progress, 2, &next)) << "the old owners' majority is missing";
}

// An old owner that has not seen the new epoch could answer an R=1 read on its own.
TEST(RingPlan, ReadableOldOwnersBlockTheLastPhase) {
  ClusterConfig read_new = next_config(after(founded(3, 16, 3), join_of(4)));
  ASSERT_TRUE(advance_moves(all_done(after(founded(3, 16, 3), join_of(4))), 2, &read_new));
  const PartitionIndex partition = read_new.moves[0].partition;
  const NodeId behind = read_new.ring.owners(partition)[0];
  Progress progress = all_done(read_new);
  progress[behind].epoch = 1;
  ClusterConfig next = next_config(read_new);
  (void)advance_moves(progress, 1, &next);
  EXPECT_NE(next.find_move(partition), nullptr);
  next = next_config(read_new);
  ASSERT_TRUE(advance_moves(progress, 2, &next));
  EXPECT_EQ(next.find_move(partition), nullptr);
}

TEST(RingPlan, UsesEachOldOwnersReadQuorum) {
  ClusterConfig read_new = next_config(after(founded(3, 16, 3), join_of(4)));
  ASSERT_TRUE(advance_moves(all_done(after(founded(3, 16, 3), join_of(4))), 2, &read_new));
  const PartitionIndex partition = read_new.moves[0].partition;
  const NodeId behind = read_new.ring.owners(partition)[0];
  Progress progress = all_done(read_new);
  progress[behind].epoch = 1;
  progress[behind].read_quorum = 1;
  ClusterConfig next = next_config(read_new);
  (void)advance_moves(progress, 2, &next);
  EXPECT_NE(next.find_move(partition), nullptr) << "it would answer alone";
  progress[behind].read_quorum = 2;
  next = next_config(read_new);
  ASSERT_TRUE(advance_moves(progress, 1, &next));
  EXPECT_EQ(next.find_move(partition), nullptr) << "whatever the driver's own R is";
}

// A move cannot roll back once reads use the new owners, because R of them may learn of the removal
// late.
TEST(RingPlan, RemovedMemberDoesNotRollBackWhenNewOwnersAreRead) {
  const ClusterConfig joined = after(after(founded(3, 16, 3), join_of(4)), join_of(5));
  ClusterConfig read_new = next_config(joined);
  ASSERT_TRUE(advance_moves(all_done(joined), 2, &read_new));
  const auto move = std::ranges::find_if(read_new.moves, [](const Move& one) {
    return one.phase == MovePhase::kReadNew && std::ranges::count(one.new_replicas, 4) != 0;
  });
  ASSERT_NE(move, read_new.moves.end());
  const ClusterConfig removed = after(read_new, remove_of(4));
  const Move* left = removed.find_move(move->partition);
  ASSERT_NE(left, nullptr);
  EXPECT_EQ(left->phase, MovePhase::kReadNew);
  EXPECT_EQ(left->new_replicas.size(), 2u);
  const auto owners = removed.ring.owners(move->partition);
  EXPECT_EQ(owners.size(), 3u) << "writes still go to the old ones too";
}

TEST(RingPlan, LeavingMemberGoesOnceItHoldsNothing) {
  ClusterConfig cluster_config = after(founded(4, 16, 3), leave_of(2));
  EXPECT_TRUE(cluster_config.find_member(2)->is_leaving);
  Progress progress;
  for (int epoch = 0; epoch < 6; ++epoch) {
    progress = all_done(cluster_config);
    progress[2].is_handing_off = true;
    ClusterConfig next = next_config(cluster_config);
    if (advance_moves(progress, 2, &next)) {
      cluster_config = next;
    }
  }
  EXPECT_TRUE(cluster_config.moves.empty());
  EXPECT_EQ(replicas_on(cluster_config, 2), 0u);
  ASSERT_NE(cluster_config.find_member(2), nullptr) << "it has replicas to hand off";
  cluster_config = settled(cluster_config);
  EXPECT_EQ(cluster_config.find_member(2), nullptr);
}

TEST(RingPlan, RemovedMemberIsOffTheListsAtOnceAndItsMovesAreRolledBack) {
  const ClusterConfig joined = after(founded(3, 16, 3), join_of(4));
  const ClusterConfig removed = after(joined, remove_of(4));
  EXPECT_EQ(removed.find_member(4), nullptr);
  EXPECT_TRUE(removed.moves.empty());
  EXPECT_EQ(removed.ring, joined.ring);
  EXPECT_EQ(removed.epoch_of(joined.moves[0].partition), removed.epoch);

  const ClusterConfig of_four = settled(joined);
  const ClusterConfig without_one = after(of_four, remove_of(1));
  for (PartitionIndex partition = 0; partition < 16; ++partition) {
    EXPECT_FALSE(without_one.holds(partition, 1));
    EXPECT_GE(without_one.ring.owners(partition).size(), 2u);
  }
  EXPECT_EQ(settled(without_one).ring.list_length(), 3u);
}

TEST(RingPlan, ReplacementInheritsTheReplicaAssignments) {
  const ClusterConfig start = settled(after(founded(3, 32, 3), join_of(4)));
  const ClusterConfig replaced = after(start, replace_of(2, 9));
  const ClusterConfig end = settled(replaced);
  for (PartitionIndex partition = 0; partition < 32; ++partition) {
    const auto before = start.ring.owners(partition);
    std::vector<NodeId> wanted(before.begin(), before.end());
    std::ranges::replace(wanted, NodeId{2}, NodeId{9});
    const auto owners = end.ring.owners(partition);
    EXPECT_EQ(std::vector<NodeId>(owners.begin(), owners.end()), wanted);
  }
  EXPECT_EQ(end.find_member(2), nullptr);
}

TEST(RingPlan, RefusalsSayWhatIsWrongAndWhatToDo) {
  const ClusterConfig three = founded(3, 16, 3);
  EXPECT_THAT(refusal(three, leave_of(8)), HasSubstr("members are node-1 (127.0.0.1:17001), "));
  Member same_address = sample_member(2);
  same_address.id = 9;
  EXPECT_THAT(refusal(three, {ChangeKind::kJoin, 0, same_address}),
              HasSubstr("node-2 (127.0.0.1:17002) is a member already; RING REMOVE"));
  const ClusterConfig alone = founded(1, 16, 3);
  EXPECT_THAT(refusal(alone, leave_of(1)), HasSubstr("the last member that can hold data"));
  EXPECT_THAT(refusal(founded(2, 16, 1), remove_of(1)),
              HasSubstr("holds the only replica of 8 partitions; use RING LEAVE to transfer them"));
  EXPECT_THAT(refusal(three, replace_of(1, 2)), HasSubstr("node-2 (127.0.0.1:17002) is a member"));
}

TEST(RingPlan, GivenUpPartitionsGetOwnersAtOnce) {
  const ClusterConfig start = founded(2, 16, 1);
  ClusterConfig next = next_config(start);
  ASSERT_TRUE(apply_change(remove_of(1), true, &next));
  start_moves(&next);
  EXPECT_TRUE(may_follow(start, next));
  EXPECT_EQ(replicas_on(next, 2), 16u);
}

TEST(RingPlan, StagedChangesShowTheirPlanAndAreAppliedTogether) {
  const ClusterConfig start = founded(3, 16, 3);
  ClusterConfig staged = next_config(start);
  ASSERT_TRUE(stage_change(join_of(4), &staged));
  ASSERT_TRUE(stage_change(join_of(4), &staged)) << "staged already";
  ASSERT_TRUE(stage_change(leave_of(1), &staged));
  EXPECT_THAT(error_of(stage_change(leave_of(8), &staged)), StartsWith("ERR "));
  EXPECT_EQ(staged.staged.size(), 2u);
  EXPECT_EQ(staged.members, start.members);
  EXPECT_EQ(change_text(staged.staged[1], staged), "leave node-1 (127.0.0.1:17001)");

  const RingPlan plan = plan_staged(staged).value();
  EXPECT_EQ(plan.members.size(), 4u);
  EXPECT_EQ(plan.moves.size(), 16u);
  EXPECT_EQ(plan.replicas_to_receive, (std::map<NodeId, uint32_t>{{4, 16}}));
  EXPECT_TRUE(plan.crowded.empty());

  ClusterConfig next = next_config(staged);
  ASSERT_TRUE(apply_staged(&next));
  start_moves(&next);
  EXPECT_TRUE(next.staged.empty());
  const ClusterConfig end = settled(next);
  EXPECT_EQ(end.members.size(), 3u);
  for (const RingPlan::PartitionMove& move : plan.moves) {
    const auto owners = end.ring.owners(move.partition);
    EXPECT_TRUE(std::ranges::is_permutation(owners, move.to));
  }
}

TEST(RingPlan, ReportsReplicasThatShareANodeOrZone) {
  ClusterConfig two = founded(2, 16, 3);
  EXPECT_EQ(plan_staged(two).value().crowded.size(), 16u);
  ClusterConfig zones = founded(3, 16, 3);
  zones.members[0].zone = "east";
  ASSERT_EQ(plan_staged(zones).value().crowded.size(), 16u);
  EXPECT_EQ(plan_staged(zones).value().crowded[0].zones, 2u);
}

TEST(RingPlan, NamesFindMembersUnlessTwoHaveThem) {
  ClusterConfig cluster_config = founded(3, 16, 3);
  EXPECT_EQ(find_named(cluster_config, "node-2")->id, 2u);
  EXPECT_EQ(find_named(cluster_config, "127.0.0.1:17003")->id, 3u);
  EXPECT_EQ(find_named(cluster_config, id_text(1))->id, 1u);
  EXPECT_EQ(find_named(cluster_config, "node-4"), nullptr);
  cluster_config.members[0].name = "node-2";
  EXPECT_EQ(find_named(cluster_config, "node-2"), nullptr);
}

}  // namespace
}  // namespace kindred::membership_test
