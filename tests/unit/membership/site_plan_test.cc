#include "replication/membership/changes/site_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "replication/membership/changes/move_driver.h"
#include "tests/unit/membership/ring_plans.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

constexpr uint32_t kSitePartitions = 32;

/// Returns members 1..n, one for each letter, which names its data centre.
std::vector<Member> members_in(std::string_view sites) {
  std::vector<Member> members;
  for (const char site : sites) {
    members.push_back(sample_member(members.size() + 1));
    members.back().datacenter.push_back(site);
    members.back().zone = "default";
    members.back().weight = 1;
  }
  return members;
}

ClusterConfig formed_in(std::string_view sites, uint32_t replicas) {
  ClusterConfig config = founded(sites.size(), kSitePartitions, replicas);
  config.members = members_in(sites);
  config.ring =
      BalancedClaim().place(nullptr, claims_of(config.members), {kSitePartitions, replicas});
  return config;
}

ClusterConfig after_matching(const ClusterConfig& config, std::vector<StagedChange> changes) {
  changes.push_back({ChangeKind::kMatchReplicas, 0, {}});
  ClusterConfig next = next_config(config);
  EXPECT_TRUE(apply_changes(changes, false, &next));
  start_moves(&next);
  EXPECT_TRUE(may_follow(config, next));
  return next;
}

ClusterConfig with_west(const ClusterConfig& config) {
  std::vector<StagedChange> joins = {join_of(11), join_of(12), join_of(13)};
  for (StagedChange& join : joins) {
    join.joining.datacenter.push_back('w');
  }
  return after_matching(config, joins);
}

void expect_even_spread(const ClusterConfig& config) {
  for (PartitionIndex p = 0; p < config.ring.partition_count(); ++p) {
    const auto owners = config.ring.owners(p);
    ASSERT_EQ(owners.size(), std::min<size_t>(config.replicas_of(p), config.members.size()));
    size_t most = 0;
    size_t least_with_room = owners.size();
    for (const std::string& site : datacenters_of(config.members)) {
      const std::vector<NodeId> held = nodes_in(config, site, owners);
      most = std::max(most, held.size());
      if (std::ssize(held) < std::ranges::count(config.members, site, &Member::datacenter)) {
        least_with_room = std::min(least_with_room, held.size());
      }
    }
    ASSERT_LE(most, least_with_room + 1) << "partition " << p;
  }
}

TEST(SitePlan, RandomClustersAreSpreadEvenlyAndSettle) {
  std::mt19937 random(1);
  for (int round = 0; round < 100; ++round) {
    std::string sites(2 + random() % 12, 'a');
    std::ranges::generate(sites, [&] { return static_cast<char>('a' + random() % 4); });
    SCOPED_TRACE(sites);
    const auto factor = [&] { return static_cast<uint8_t>(1 + random() % 9); };
    ClusterConfig config = formed_in(sites, factor());
    expect_even_spread(config);
    for (Member& member : config.members) {
      member.zone = std::to_string(random() % 3);
      member.weight = static_cast<uint32_t>(1 + random() % 3);
    }
    config = with_keyspace(config, "a*", factor());
    config = after(config, {ChangeKind::kReplicas, 0, {}, factor()});
    config = settled(after_matching(config, {leave_of(1)}));
    expect_even_spread(config);
    ClusterConfig again = next_config(config);
    start_moves(&again);
    EXPECT_TRUE(again.moves.empty());
    EXPECT_EQ(again.epochs, config.epochs);
  }
}

TEST(SitePlan, AnOddReplicaAndTheLeadersAreShared) {
  const ClusterConfig config = formed_in("eeeewwww", 3);
  std::map<NodeId, int> leads;
  for (PartitionIndex p = 0; p < kSitePartitions; ++p) {
    ++leads[config.ring.owners(p).front()];
  }
  for (const Member& member : config.members) {
    EXPECT_EQ(replicas_on(config, member.id), 12U);
    EXPECT_EQ(leads[member.id], 4);
  }
  EXPECT_THAT(placement_warning(config), testing::EndsWith("RING REPLICAS 6"));
  EXPECT_THAT(placement_warning(formed_in("eeew", 6)), testing::EndsWith("RING REPLICAS 4"));
  EXPECT_EQ(placement_warning(formed_in("eeewww", 6)), "");
}

TEST(SitePlan, NMatchesTheSites) {
  const std::tuple<const char*, uint32_t, const char*, uint32_t> cases[] = {
      {"eee", 3, "eeewww", 6},
      {"eeewww", 6, "eeewwwnnn", 9},
      {"eee", 3, "eeew", 4},
      {"e", 3, "ew", 2},
      {"ew", 2, "e", 1},
      {"ewn", 3, "ew", 2},
      {"eeewww", 3, "eee", 3},
      {"eeew", 4, "w", 1},
      {"eeeeewwwww", 6, "eeeee", 3},
      {"eee", 3, "e", 3},
      {"eeewww", 1, "eee", 1},
      {"eeewww", 6, "eeew", 6}};
  for (const auto& [from, replicas, to, expected] : cases) {
    EXPECT_EQ(matching_replicas(replicas, members_in(from), members_in(to)), expected)
        << from << " to " << to;
  }
}

TEST(SitePlan, AddingASiteLeavesTheOldReplicasAndTheirQuorumsAlone) {
  const ClusterConfig before = formed_in("eeeee", 3);
  const ClusterConfig moving = with_west(before);
  EXPECT_EQ(moving.replicas_for_quorum(0), 3U);
  const ClusterConfig end = settled(moving);
  EXPECT_EQ(end.replicas_for_quorum(0), 6U);
  EXPECT_EQ(replicas_to_transfer(end.ring, before.ring), 0U);
  expect_even_spread(end);
}

TEST(SitePlan, RemovalsKeepTheQuorumsOfTheRaisedN) {
  ClusterConfig config = settled(with_west(formed_in("eee", 3)));
  for (const NodeId node : {1, 11, 12}) {
    config = after(config, remove_of(node));
  }
  EXPECT_EQ(config.replicas_for_quorum(0), 6U);
}

TEST(SitePlan, LosingASiteLowersEveryNOnceTheSurvivorsHaveCaughtUp) {
  const ClusterConfig before = settled(with_keyspace(formed_in("wwweeeee", 6), "a*", 8));
  const ClusterConfig moving = after_matching(before, {remove_of(1), remove_of(2), remove_of(3)});
  EXPECT_EQ(moving.replicas_for_quorum(0), 6U);
  EXPECT_EQ(moving.replicas_for_quorum(kSitePartitions), 8U);
  const ClusterConfig end = settled(moving);
  EXPECT_EQ(end.replicas_for_quorum(0), 3U);
  EXPECT_EQ(end.replicas_for_quorum(kSitePartitions), 5U);
  EXPECT_EQ(replicas_to_transfer(before.ring, end.ring), 0U);
}

TEST(SitePlan, AKeyspaceKeepsItsOwnNWhenTheDefaultChanges) {
  const ClusterConfig config = settled(
      after(with_keyspace(formed_in("eeeee", 3), "a*", 3), {ChangeKind::kReplicas, 0, {}, 5}));
  ASSERT_EQ(config.ring.layers(), 2U);
  EXPECT_EQ(config.ring.owners(0).size(), 5U);
  EXPECT_EQ(config.ring.owners(kSitePartitions).size(), 3U);
}

TEST(SitePlan, AMoveWaitsForEverySite) {
  const ClusterConfig moving =
      after_matching(formed_in("wwweee", 6), {leave_of(1), leave_of(2), leave_of(3)});
  ClusterConfig reading_new = next_config(moving);
  ASSERT_TRUE(advance_moves(all_done(moving), kMajorityQuorum, &reading_new));
  Progress progress = all_done(reading_new);
  progress[1].epoch = progress[2].epoch = moving.epoch;
  ClusterConfig next = next_config(reading_new);
  EXPECT_FALSE(advance_moves(progress, kMajorityQuorum, &next));
  progress[1].epoch = reading_new.epoch;
  EXPECT_TRUE(advance_moves(progress, kMajorityQuorum, &next));
}

TEST(SitePlan, ALeaderSiteComesFirstWithoutMovingData) {
  ClusterConfig config = formed_in("eeeeewwwww", 6);
  for (const char* site : {"e", "w"}) {
    config = next_config(config);
    config.keyspaces = {{.pattern = "a*", .leader_datacenter = site}};
    ASSERT_TRUE(add_layers(&config));
    start_moves(&config);
    EXPECT_TRUE(config.moves.empty());
    ASSERT_EQ(config.ring.layers(), 2U);
    for (PartitionIndex p = kSitePartitions; p < 2 * kSitePartitions; ++p) {
      EXPECT_EQ(nodes_in(config, site, config.ring.owners(p).first(3)).size(), 3U);
    }
  }
}

TEST(SitePlan, UnnamedNodesNeverFormASiteByAccident) {
  ClusterConfig config = founded(3, kSitePartitions, 3);
  set_datacenter(2, "e", &config);
  set_datacenter(1, "", &config);
  EXPECT_THAT(datacenters_of(after(config, join_of(4)).members), testing::ElementsAre("e"));
  EXPECT_THAT(refusal(with_west(config), join_of(4)), testing::HasSubstr("datacenter directive"));
}

}  // namespace
}  // namespace kindred::membership_test
