#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

/// Provides a cluster of three members. The parameter says whether they have configured names.
class Addresses : public testing::TestWithParam<bool> {
 protected:
  using Indexes = std::vector<std::size_t>;

  void SetUp() override {
    for (std::size_t i = 0; i < all_.size(); ++i) {
      world_.start(add(all_));
    }
    ASSERT_TRUE(meet(all_));
  }

  std::size_t add(const Indexes& seeds) {
    const std::size_t node = world_.add(seeds);
    world_.config(node).name = GetParam() ? "n" + std::to_string(node) : "";
    return node;
  }

  /// Crashes a node and changes its address and seeds. No node has the default seed's address.
  void relocate(std::size_t node, std::size_t to, const Indexes& seeds = {99}) {
    world_.crash(node);
    world_.move(node, to);
    world_.config(node).seeds.clear();
    for (const std::size_t seed : seeds) {
      world_.config(node).seeds.push_back(World::address(seed));
    }
  }

  void start_all() {
    for (const std::size_t node : all_) {
      world_.start(node);
    }
  }

  bool meet(const Indexes& nodes) {
    return world_.run_until([&] { return world_.all_see_each_other(nodes); }, 5'000);
  }

  Address listed_address(std::size_t observer, std::size_t subject) {
    return world_.driver(observer)
        .installed->find_member(world_.disk(subject)->node_id)
        ->peer_address;
  }

  World world_{7};
  const Indexes all_ = {0, 1, 2};
};

INSTANTIATE_TEST_SUITE_P(Named, Addresses, testing::Bool());

TEST_P(Addresses, AllMoveAndMeetThroughASeedWhoseOwnSeedsAreGone) {
  relocate(0, 10);
  relocate(1, 11, {10});
  relocate(2, 12, {10});
  start_all();
  ASSERT_TRUE(meet(all_));
  world_.run_ms(100);
  for (const std::size_t node : all_) {
    relocate(node, 10 + node);
  }
  start_all();
  EXPECT_TRUE(meet(all_)) << "The learned addresses were not stored.";
}

TEST_P(Addresses, MembersFindEachOtherAfterAnyPermutation) {
  for (Indexes order = all_; std::ranges::next_permutation(order).found;) {
    for (const std::size_t node : all_) {
      relocate(node, order[node], all_);
    }
    start_all();
    ASSERT_TRUE(meet(all_));
    EXPECT_EQ(listed_address(0, 2), World::address(order[2]));
  }
}

TEST_P(Addresses, MemberAtTheAddressOfOneThatIsDownCountsOnce) {
  world_.crash(2);
  relocate(1, 2);
  world_.start(1);
  world_.run_ms(5'000);
  EXPECT_EQ(world_.machine(0).members_up(), 2U);
  EXPECT_EQ(world_.machine(1).members_up(), 2U);
  const auto edit = [](ClusterConfig* next) {
    next->users.push_back({"alice", "on"});
    return Result<>();
  };
  EXPECT_EQ(world_.change_outcome(1, world_.request_edit(1, edit)), "ok");
  world_.move(2, 1);
  world_.start(2);
  EXPECT_TRUE(meet(all_));
  EXPECT_EQ(world_.config_violation(), "");
}

TEST_P(Addresses, EmptyNodeAtAFormerAddressJoinsAsANewMember) {
  relocate(2, 12);
  world_.start(2);
  ASSERT_TRUE(meet(all_));
  world_.move(add({0}), 2);
  world_.start(3);
  EXPECT_TRUE(meet({0, 1, 2, 3}));
}

TEST_P(Addresses, NamedNodeDoesNotReplaceTheMemberWhoseAddressItHas) {
  relocate(2, 12);
  world_.move(add({0}), 2);
  world_.config(3).name = "other";
  world_.start(3);
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(3).installed != nullptr; }, 5'000));
  world_.start(2);
  EXPECT_TRUE(meet({0, 1, 2, 3}));
}

TEST_P(Addresses, EmptyNodeWithAMembersNameReplacesItOnceItIsDown) {
  world_.config(add({0})).name = world_.disk(2)->name;
  world_.start(3);
  world_.run_ms(10'000);
  EXPECT_TRUE(world_.has_logged(3, "is still running at 127.0.0.3:17000"));
  EXPECT_TRUE(world_.all_see_each_other(all_));
  world_.hang(2, true);
  ASSERT_TRUE(meet({0, 1, 3}));
  EXPECT_EQ(world_.machine(3).self(), world_.machine(2).self());
  EXPECT_TRUE(world_.driver(3).is_bootstrapping);
  world_.hang(2, false);
  world_.run_ms(5'000);
  EXPECT_TRUE(world_.driver(2).fatal);
  EXPECT_FALSE(world_.driver(3).fatal);
}

TEST_P(Addresses, CopiesStopAndTheOriginalsKeepRunning) {
  for (const std::size_t node : all_) {
    world_.copy_disk(node, add({0, 1, 2, 3, 4, 5}));
    world_.config(3 + node).name.clear();
    world_.start(3 + node);
  }
  EXPECT_FALSE(world_.run_until([&] { return !world_.all_see_each_other(all_); }, 10'000));
  for (const std::size_t node : all_) {
    EXPECT_FALSE(world_.driver(node).fatal);
    EXPECT_EQ(listed_address(0, node), World::address(node));
    EXPECT_THAT(world_.driver(3 + node).fatal.value_or(""),
                testing::HasSubstr("already running at " + World::text(node)));
  }
}

TEST_P(Addresses, OutdatedDirectoryOverridesNewerEntries) {
  world_.copy_disk(2, add({}));
  for (const std::size_t to : {12, 13}) {
    relocate(2, to);
    world_.start(2);
    ASSERT_TRUE(meet(all_));
  }
  relocate(2, 2);
  world_.copy_disk(3, 2);
  world_.start(2);
  EXPECT_TRUE(meet(all_));
}

TEST_P(Addresses, TwoClustersExchangeAddresses) {
  world_.start(add({4}));
  world_.start(add({3}));
  ASSERT_TRUE(meet({3, 4}));
  relocate(2, 3, all_);
  relocate(3, 2, {3, 4});
  world_.start(2);
  world_.start(3);
  world_.run_ms(15'000);
  EXPECT_TRUE(world_.all_see_each_other(all_));
  EXPECT_TRUE(world_.all_see_each_other({3, 4}));
}

}  // namespace
}  // namespace kindred::membership_test
