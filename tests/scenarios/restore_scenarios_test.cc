// Tests how the nodes of a restored backup form a new cluster (docs/design/restore.md).

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {
namespace {

/// Nodes 0 to 2 are the cluster that is backed up. Node i is restored from node i % 3.
class RestoreScenarios : public testing::TestWithParam<int> {
 protected:
  using Indexes = std::vector<std::size_t>;

  void SetUp() override {
    for (std::size_t node = 0; node < 9; ++node) {
      world_.add({0, 1, 2});
    }
    for (std::size_t node = 0; node < 3; ++node) {
      world_.start(node);
    }
    ASSERT_TRUE(form({0, 1, 2}));
    backup_ = {*world_.disk(0), *world_.disk(1), *world_.disk(2)};
    world_.set_loss(0.05);
  }
  void TearDown() override { EXPECT_EQ(world_.config_violation(), ""); }

  void restore(const Indexes& nodes, const Indexes& seeds, uint64_t backup_id = 1) {
    for (const std::size_t node : nodes) {
      world_.config(node).seeds.clear();
      for (const std::size_t seed : seeds) {
        world_.config(node).seeds.push_back(World::address(seed));
      }
      world_.set_disk(
          node, membership::record_after_restore(backup_[node % 3], backup_id, world_.prng()()));
      world_.start(node);
      world_.run_ms(world_.prng()() % 600);
    }
  }
  bool form(const Indexes& nodes) {
    return world_.run_until([&] { return world_.all_see_each_other(nodes); }, 20'000);
  }
  membership::ClusterId cluster_of(std::size_t node) { return world_.sender(node).cluster; }

  World world_{static_cast<uint64_t>(GetParam())};
  std::vector<membership::NodeRecord> backup_;
};

TEST_P(RestoreScenarios, ACopyAffectsNeitherItsSourceNorAnotherCopy) {
  restore({3, 4, 5}, {0, 1, 2, 3, 4, 5});
  ASSERT_TRUE(form({3, 4, 5}));
  restore({6, 7, 8}, {0, 1, 2, 3, 4, 5, 6});
  ASSERT_TRUE(form({6, 7, 8}));
  EXPECT_NE(cluster_of(6), cluster_of(3));
  EXPECT_NE(cluster_of(6), cluster_of(0));

  world_.crash(7);
  world_.crash(8);
  world_.run_ms(5'000);
  EXPECT_EQ(world_.change_outcome(6, world_.recover(6, {World::text(7)})), "ok");
  // The removed node restarts, and only the source's seeds answer it.
  world_.start(7);
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(7).left.has_value(); }, 10'000));
  world_.config(7).seeds = world_.config(0).seeds;
  world_.restart(7);
  world_.crash(1);
  world_.run_ms(10'000);
  EXPECT_EQ(cluster_of(7), 0U);
  world_.start(1);
  world_.run_ms(10'000);
  EXPECT_TRUE(form({0, 1, 2}));
  EXPECT_TRUE(form({3, 4, 5}));
  EXPECT_TRUE(*world_.machine(1).cluster_config() == *backup_[1].cluster_config);
}

TEST_P(RestoreScenarios, AForgottenDrillTakesNoPartInALaterRestore) {
  restore({3, 4, 5}, {0, 1, 2});
  for (std::size_t node = 0; node < 3; ++node) {
    world_.wipe(node);
  }
  world_.run_ms(100);
  restore({0, 1, 2}, {0, 1, 2});
  EXPECT_TRUE(form({0, 1, 2}));
  world_.run_ms(5'000);
  EXPECT_EQ(cluster_of(3) | cluster_of(4) | cluster_of(5), 0U);
}

TEST_P(RestoreScenarios, RestartsDuringFormationLeaveOneCluster) {
  restore({3, 4, 5}, {3});
  for (int restart = 0; restart < 10; ++restart) {
    world_.restart(3 + world_.prng()() % 3);
    world_.run_ms(world_.prng()() % 700);
  }
  EXPECT_TRUE(form({3, 4, 5}));
}

TEST_P(RestoreScenarios, PartsOfDifferentBackupsFormNoCluster) {
  restore({3, 4}, {3, 4, 5});
  restore({5}, {3, 4, 5}, 2);
  world_.run_ms(5'000);
  EXPECT_EQ(cluster_of(3) | cluster_of(4) | cluster_of(5), 0U);
  EXPECT_TRUE(world_.has_logged(3, World::text(5) + " was restored from another backup"));
}

TEST_P(RestoreScenarios, ANodeIsNotRestoredIntoItsRunningCluster) {
  world_.wipe(0);
  restore({0}, {});
  world_.run_ms(10'000);
  EXPECT_THAT(world_.driver(0).fatal.value_or(""), testing::HasSubstr("one at a time"));
  EXPECT_TRUE(*world_.machine(1).cluster_config() == *backup_[1].cluster_config);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RestoreScenarios, testing::Range(1, 9));

}  // namespace
}  // namespace kindred::membership_test
