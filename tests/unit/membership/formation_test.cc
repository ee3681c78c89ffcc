#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

using testing::HasSubstr;
using Nodes = std::vector<std::size_t>;

/// Adds `count` nodes, each with all of them as its seeds.
Nodes add_all_naming_all(World& world, std::size_t count) {
  Nodes all;
  for (std::size_t i = 0; i < count; ++i) {
    all.push_back(i);
  }
  for (std::size_t i = 0; i < count; ++i) {
    world.add(all);
  }
  return all;
}

void start_all(World& world, const Nodes& nodes) {
  for (const std::size_t node : nodes) {
    world.start(node);
  }
}

std::string fatal_of(World& world, std::size_t node) {
  return world.driver(node).fatal.value_or("");
}

bool runs_until_one_cluster(World& world, const Nodes& nodes, uint64_t ms_max = 10'000) {
  return world.run_until([&] { return world.is_one_cluster(nodes); }, ms_max);
}

/// Returns the node with the lowest id, which is the one that forms the cluster.
std::size_t lowest_of(World& world, const Nodes& nodes) {
  return *std::ranges::min_element(nodes, {},
                                   [&](std::size_t node) { return world.machine(node).self(); });
}

/// Makes the node hear its own greeting, as it does when it dials another name of its address.
void hear_itself_at(World& world, std::size_t node, const Address& alias) {
  Hello hello;
  hello.sender = world.sender(node);
  hello.dialed = alias;
  hello.member.id = hello.sender.node;
  hello.member.directory = hello.sender.directory;
  hello.member.client_address = {World::address(node).host, 7000};
  hello.member.peer_address = World::address(node);
  world.inject(node, World::address(node), hello);
}

TEST(Formation, NodeWithoutSeedsFormsItsOwnCluster) {
  World world(1);
  world.add({});
  world.start(0);
  ASSERT_TRUE(runs_until_one_cluster(world, {0}, 50));
  const ClusterConfig& cluster_config = *world.driver(0).installed;
  EXPECT_EQ(cluster_config.epoch, 1u);
  EXPECT_NE(cluster_config.cluster_id, 0u);
  ASSERT_EQ(cluster_config.tag_keys.size(), 1u);
  EXPECT_NE(cluster_config.tag_keys[0].secret, TagKey{}.secret);
  EXPECT_EQ(cluster_config.ring.partition_count(), 16u);
  EXPECT_TRUE(cluster_config.ring.owns(0, world.machine(0).self()));
  EXPECT_FALSE(world.driver(0).is_bootstrapping);
  EXPECT_EQ(world.machine(0).next_deadline_us(), Liveness::kNever);
}

TEST(Formation, SelfSeededNodeFormsItsOwnCluster) {
  World world(1);
  world.add({0});
  world.start(0);
  EXPECT_TRUE(runs_until_one_cluster(world, {0}, 50));
}

TEST(Formation, MutualSeedsFormOneCluster) {
  for (const std::size_t count : {2, 3, 5, 9}) {
    World world(count);
    const Nodes all = add_all_naming_all(world, count);
    start_all(world, all);
    ASSERT_TRUE(runs_until_one_cluster(world, all, 2'000)) << count;
    ASSERT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 1'000)) << count;
    for (const std::size_t node : all) {
      EXPECT_FALSE(world.driver(node).is_bootstrapping);
      EXPECT_EQ(*world.driver(node).installed, *world.disk(node)->cluster_config);
    }
  }
}

TEST(Formation, WaitsForAMissingSeedAndLogsIt) {
  World world(3);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, {0, 1});
  world.run_ms(20'000);
  EXPECT_FALSE(world.machine(0).cluster_config());
  EXPECT_TRUE(world.has_logged(0, "no answer yet from 127.0.0.3:17000"));
  EXPECT_THAT(std::string(world.machine(1).waiting_reason()), HasSubstr("127.0.0.3:17000"));
  EXPECT_GE(world.driver(0).log.size(), 4u);  // every 5 s
  EXPECT_LE(world.driver(0).log.size(), 8u);
  EXPECT_FALSE(world.disk(0)->promised_to.node) << "promised before all were known";
  world.start(2);
  EXPECT_TRUE(runs_until_one_cluster(world, all, 2'000));
}

TEST(Formation, RingOfSeedsIsEnough) {
  World world(4);
  for (std::size_t i = 0; i < 4; ++i) {
    world.add({(i + 1) % 4});
  }
  start_all(world, {0, 1, 2, 3});
  EXPECT_TRUE(runs_until_one_cluster(world, {0, 1, 2, 3}, 5'000));
}

TEST(Formation, MutualSeedsDoNotWaitForAnUnlistedNode) {
  World world(5);
  world.add({1});
  world.add({0});
  world.add({0});
  start_all(world, {0, 1, 2});
  ASSERT_TRUE(runs_until_one_cluster(world, {0, 1}));
  EXPECT_FALSE(world.machine(2).cluster_config());
  ASSERT_TRUE(world.run_until([&] { return world.is_one_cluster({0, 1, 2}); }, 5'000)) << "joined";
}

TEST(Formation, OneAddressUnderTwoNamesIsOneMember) {
  World world(6);
  add_all_naming_all(world, 2);
  world.config(0).seeds = {World::address(1), {"localhost", 17000}};
  world.start(0);
  world.start(1);
  world.run_ms(3'000);
  ASSERT_FALSE(world.machine(0).cluster_config());
  hear_itself_at(world, 0, {"localhost", 17000});
  EXPECT_TRUE(runs_until_one_cluster(world, {0, 1}));
}

TEST(Formation, FounderThatDiesWhileStoringStartsOver) {
  for (uint64_t prng_seed = 1; prng_seed <= 40; ++prng_seed) {
    World world(prng_seed);
    const Nodes all = add_all_naming_all(world, 3);
    start_all(world, all);
    const std::size_t founder = lowest_of(world, all);
    ASSERT_TRUE(
        world.run_until([&] { return world.has_logged(founder, "Forming cluster"); }, 5'000));
    world.crash(founder);  // The configuration may or may not have reached the disk.
    world.run_ms(2'000);
    for (const std::size_t node : all) {
      EXPECT_TRUE(node == founder || !world.machine(node).cluster_config());
    }
    world.start(founder);
    ASSERT_TRUE(runs_until_one_cluster(world, all)) << prng_seed;
    EXPECT_EQ(world.violation(), "");
  }
}

TEST(Formation, FounderThatDiesAfterStoringHandsItOverLater) {
  World world(7);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, all);
  const std::size_t founder = lowest_of(world, all);
  ASSERT_TRUE(
      world.run_until([&] { return world.machine(founder).cluster_config() != nullptr; }, 5'000));
  const ClusterId cluster = world.machine(founder).cluster_config()->cluster_id;
  world.crash(founder);
  world.set_loss(1);
  world.run_ms(3'000);
  world.set_loss(0);
  world.start(founder);
  ASSERT_TRUE(runs_until_one_cluster(world, all));
  EXPECT_EQ(world.machine(founder).cluster_config()->cluster_id, cluster);
}

TEST(Formation, PromisesToALostDirectoryAreGivenAgain) {
  World world(8);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, all);
  const std::size_t founder = lowest_of(world, all);
  const auto promises_synced = [&] {
    return std::ranges::all_of(all, [&](std::size_t node) {
      return node == founder || (world.disk(node) && world.disk(node)->promised_to.node ==
                                                         world.machine(founder).self());
    });
  };
  ASSERT_TRUE(world.run_until(promises_synced, 5'000));
  world.wipe(founder);
  world.run_ms(10'000);
  EXPECT_FALSE(world.is_one_cluster({1, 2}));
  world.start(founder);
  ASSERT_TRUE(runs_until_one_cluster(world, all));
  EXPECT_EQ(world.violation(), "");
}

TEST(Formation, FounderWithALostDiskComesBackAsTheMemberItWas) {
  World world(9);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, all);
  ASSERT_TRUE(runs_until_one_cluster(world, all));
  const std::size_t founder = lowest_of(world, all);
  const NodeId id = world.machine(founder).self();
  const DirectoryId directory = world.machine(founder).record().directory_id;
  const ClusterId cluster = world.machine(founder).cluster_config()->cluster_id;
  world.wipe(founder);
  world.start(founder);
  ASSERT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 10'000));
  EXPECT_EQ(world.machine(founder).self(), id);
  EXPECT_EQ(world.driver(founder).self, id);
  EXPECT_NE(world.machine(founder).record().directory_id, directory);
  EXPECT_EQ(world.machine(founder).cluster_config()->cluster_id, cluster);
  EXPECT_TRUE(world.driver(founder).is_bootstrapping);

  world.restart(founder);  // Bootstrap has not finished yet.
  world.run_ms(100);
  EXPECT_TRUE(world.driver(founder).is_bootstrapping);
  world.step(founder, [](Membership& m, LocalTime now) { m.set_bootstrapped(true, now); });
  world.run_ms(100);
  world.restart(founder);
  world.run_ms(100);
  EXPECT_FALSE(world.driver(founder).is_bootstrapping);
  world.step(founder, [](Membership& m, LocalTime now) { m.set_bootstrapped(false, now); });
  world.run_ms(100);
  world.restart(founder);  // Restart during the bootstrap that follows a corrupt record.
  world.run_ms(100);
  EXPECT_TRUE(world.driver(founder).is_bootstrapping);
}

TEST(Formation, MemberComesBackAlthoughItsSeedsAreGone) {
  World world(10);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, all);
  ASSERT_TRUE(runs_until_one_cluster(world, all));
  for (const std::size_t node : all) {
    world.crash(node);
    world.config(node).seeds = {World::address(9)};
  }
  world.start(1);
  EXPECT_TRUE(world.machine(1).cluster_config());
  EXPECT_FALSE(world.driver(1).is_bootstrapping);
  EXPECT_EQ(world.machine(1).members_up(), 1u);
  world.start(0);
  world.start(2);
  EXPECT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 1'000));
}

TEST(Formation, NodeThatWouldFormAloneAdmitsNobodyUntilItHasASeed) {
  for (const Nodes& seeds : {Nodes{}, Nodes{0}}) {
    World world(18);
    world.add(seeds);
    world.add({0});
    start_all(world, {0, 1});
    world.run_ms(10'000);
    EXPECT_FALSE(world.machine(1).cluster_config());
    const std::string advice = "add `seed " + World::text(1) + "` to its configuration";
    EXPECT_THAT(world.driver(0).log, testing::Contains(HasSubstr(advice)).Times(1));
    EXPECT_THAT(std::string(world.machine(1).waiting_reason()), HasSubstr(advice));
    for (const std::size_t node : {0, 1}) {
      const ChangeToken join = world.request_change(node, {.node = World::text(1 - node)});
      EXPECT_THAT(world.change_outcome(node, join), HasSubstr("admits no members")) << node;
    }

    world.config(0).seeds = {World::address(1)};
    world.restart(0);
    EXPECT_TRUE(runs_until_one_cluster(world, {0, 1}));
  }
}

TEST(Formation, NodeJoinsALoneFounderOnlyAfterAllSeedsHaveAnswered) {
  World world(20);
  world.start_growable(world.add({}));
  world.add({0, 2});
  world.add({0});
  world.start(1);
  world.run_ms(10'000);
  EXPECT_FALSE(world.machine(1).cluster_config());
  EXPECT_TRUE(world.has_logged(1, "no answer yet from " + World::text(2)));
  world.start(2);
  EXPECT_TRUE(runs_until_one_cluster(world, {0, 1, 2}));
}

TEST(Formation, MemberThatWouldFormAloneStopsAndSuggestsSeeds) {
  const Address alias{"127.0.0.99", 17000};
  for (const auto& seeds : {std::vector<Address>{}, {World::address(0)}, {alias}}) {
    World world(19);
    const Nodes all = add_all_naming_all(world, 3);
    start_all(world, all);
    ASSERT_TRUE(runs_until_one_cluster(world, all));
    world.config(0).seeds = seeds;
    world.restart(0);
    if (std::ranges::contains(seeds, alias)) {
      ASSERT_EQ(fatal_of(world, 0), "");
      hear_itself_at(world, 0, alias);
    }
    EXPECT_THAT(fatal_of(world, 0), HasSubstr("`seed " + World::text(1) + "`"));
    EXPECT_THAT(fatal_of(world, 0), HasSubstr("`seed " + World::text(2) + "`"));

    world.config(0).seeds = {World::address(1)};
    world.restart(0);
    EXPECT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 5'000));
    EXPECT_FALSE(world.driver(0).is_bootstrapping);
  }
}

TEST(Formation, KeepsItsNameAndTakesAConfiguredOne) {
  World world(11);
  world.add({});
  world.start(0);
  world.run_ms(100);
  const std::string name = world.machine(0).record().name;
  EXPECT_THAT(name, testing::StartsWith("node-"));
  EXPECT_EQ(world.machine(0).cluster_config()->members[0].name, name);
  world.restart(0);
  EXPECT_EQ(world.machine(0).record().name, name);
  world.config(0).name = "willow";
  world.restart(0);
  EXPECT_EQ(world.machine(0).record().name, "willow");
}

TEST(Formation, DetectsAClonedDataDirectory) {
  World world(13);
  const Nodes all = add_all_naming_all(world, 2);
  start_all(world, all);
  world.run_ms(10);
  Hello hello;
  hello.sender = {world.machine(0).self(), world.machine(0).record().directory_id, 0};
  hello.dialed = World::address(0);
  hello.member.id = hello.sender.node;
  hello.member.directory = hello.sender.directory;
  hello.member.client_address = {"127.0.0.7", 7000};
  hello.member.peer_address = {"127.0.0.7", 17000};
  world.inject(0, hello.member.peer_address, hello);
  EXPECT_THAT(fatal_of(world, 0), HasSubstr("127.0.0.7:17000 runs on a copy of this node's"));
}

TEST(Formation, SeedOfAnotherClusterIsFatalAndNamesBoth) {
  World world(14);
  world.add({});
  world.add({});
  start_all(world, {0, 1});
  world.run_ms(100);
  const std::string first = id_text(world.machine(0).cluster_config()->cluster_id);
  const std::string second = id_text(world.machine(1).cluster_config()->cluster_id);
  world.config(0).seeds = {World::address(1)};
  world.restart(0);
  ASSERT_TRUE(world.run_until([&] { return world.driver(0).fatal.has_value(); }, 2'000));
  EXPECT_THAT(fatal_of(world, 0), HasSubstr(first));
  EXPECT_THAT(fatal_of(world, 0), HasSubstr(second));
  EXPECT_FALSE(world.driver(1).fatal);
}

TEST(Formation, AddressInTwoClustersIsFatalForItsNodeAlone) {
  World world(15);
  const Nodes all = add_all_naming_all(world, 3);
  start_all(world, all);
  ASSERT_TRUE(runs_until_one_cluster(world, all));
  const std::string first = id_text(world.machine(0).cluster_config()->cluster_id);
  world.wipe(2);
  world.config(2).seeds.clear();  // Without seeds, the node forms its own cluster.
  world.set_loss(1);
  world.start(2);
  world.run_ms(1'000);
  ASSERT_TRUE(world.machine(2).cluster_config());
  const std::string second = id_text(world.machine(2).cluster_config()->cluster_id);
  world.set_loss(0);
  ASSERT_TRUE(world.run_until([&] { return world.driver(2).fatal.has_value(); }, 3'000));
  EXPECT_THAT(fatal_of(world, 2), HasSubstr(first));
  EXPECT_THAT(fatal_of(world, 2), HasSubstr(second));
  world.run_ms(3'000);
  EXPECT_FALSE(world.driver(0).fatal);
  EXPECT_EQ(world.machine(0).members_up(), 2u);
  EXPECT_GT(
      world.machine(0).metrics().foreign_messages + world.machine(1).metrics().foreign_messages,
      0u);
}

TEST(Formation, ConfigOfALostDirectoryIsNotTaken) {
  World world(17);
  add_all_naming_all(world, 2);
  world.set_loss(1);
  start_all(world, {0, 1});
  Member lost;
  lost.id = world.machine(1).self();
  lost.directory = world.machine(1).record().directory_id;
  lost.client_address = {World::address(1).host, 7000};
  lost.peer_address = World::address(1);
  world.run_ms(20);
  world.wipe(1);
  auto cluster_config = std::make_shared<ClusterConfig>();
  cluster_config->cluster_id = 5;
  cluster_config->epoch = 1;
  cluster_config->members = {lost};
  cluster_config->members.push_back(lost);
  cluster_config->members[1].id = world.machine(0).self();
  cluster_config->members[1].peer_address = World::address(0);
  cluster_config->ring = *Ring::make(1, 1, 1, {lost.id});
  cluster_config->tag_keys.push_back({});
  world.inject(0, World::address(1),
               Hello{{lost.id, lost.directory, 0}, true, World::address(1), lost, {}, {}});
  world.start(1);
  world.run_ms(100);
  world.set_loss(0);
  const auto hears_the_new_one = [&] {
    const NodeId id = world.machine(1).self();
    return world.has_logged(0, "to form the cluster yet from node " + id_text(id)) ||
           world.disk(0)->promised_to.node == id;
  };
  ASSERT_TRUE(world.run_until(hears_the_new_one, 1'000));
  world.inject(0, World::address(1), ConfigOffer{{lost.id, lost.directory, 5}, cluster_config});
  ASSERT_TRUE(runs_until_one_cluster(world, {0, 1}));
  EXPECT_NE(world.machine(0).cluster_config()->cluster_id, 5u);
}

TEST(Formation, NonMembersDoNotGetTheTagKeys) {
  World world(16);
  world.add({});
  const std::size_t stranger = world.add({0});
  world.start_growable(0);
  world.config(stranger).auto_join = false;
  world.start(stranger);
  ASSERT_TRUE(world.run_until(
      [&] {
        return world.has_logged(stranger,
                                "auto-join is off; run `kindred-ctl join 127.0.0.2:17000` on");
      },
      2'000));
  world.run_ms(5'000);
  EXPECT_FALSE(world.disk(stranger)->cluster_config);
}

}  // namespace
}  // namespace kindred::membership_test
