// Cluster formation among identically configured nodes that find each other through a DNS name.

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <set>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {
namespace {

class NamedNodes {
 public:
  /// Creates stopped nodes whose seed name lists them all.
  NamedNodes(std::size_t count, uint32_t expected, uint64_t prng_seed = 1)
      : world(prng_seed, {.delay_us_max = prng_seed % 3 == 0 ? 300'000U : 3'000U,
                          .sync_us_max = prng_seed % 7 == 0 ? 300'000U : 5'000U}),
        all(count) {
    std::iota(all.begin(), all.end(), 0);
    for (const std::size_t node : all) {
      world.add({});
      world.config(node).bootstrap_expect = expected;
    }
    resolve(all);
  }

  void resolve(const std::vector<std::size_t>& listed) {
    for (const std::size_t node : all) {
      world.resolve(node, listed);
    }
  }

  void start(const std::vector<std::size_t>& nodes) {
    for (const std::size_t node : nodes) {
      if (!world.is_running(node)) {
        world.start(node);
      }
    }
  }

  /// Injects random faults. With `partial_answers`, each lookup lists an arbitrary subset.
  void disturb(bool partial_answers) {
    world.set_loss(static_cast<double>(below(3)) * 0.1);
    const uint64_t pause_ms_max = below(2) == 0 ? 30 : 1'500;
    for (int act = 0; act < 30; ++act) {
      const std::size_t node = below(all.size());
      std::vector<std::size_t> listed = all;
      std::ranges::shuffle(listed, world.prng());
      listed.resize(partial_answers ? below(all.size() + 1) / (1 + below(2)) : all.size());
      world.resolve(node, listed);
      start({node});
      if (below(5) == 0) {
        world.crash(below(all.size()));
      }
      const std::size_t other = below(all.size());
      world.set_partitioned(node, other, below(4) == 0);
      world.run_ms(below(pause_ms_max));
    }
  }

  bool heals() {
    world.set_loss(0);
    world.part(all, all, false);
    resolve(all);
    start(all);
    return forms(all);
  }

  bool forms(const std::vector<std::size_t>& nodes) {
    return world.run_until([&] { return world.all_see_each_other(nodes); }, 60'000);
  }

  std::size_t stored_clusters() const {
    std::set<membership::ClusterId> clusters;
    for (const std::size_t node : all) {
      if (world.disk(node) && world.disk(node)->cluster_config) {
        clusters.insert(world.disk(node)->cluster_config->cluster_id);
      }
    }
    return clusters.size();
  }

  World world;
  std::vector<std::size_t> all;

 private:
  uint64_t below(uint64_t bound) { return world.prng()() % bound; }
};

TEST(FormationByName, AHundredNodesFormOneClusterAtALimitedMessageRate) {
  for (const bool has_one_seed : {true, false}) {
    NamedNodes nodes(100, 100);
    if (has_one_seed) {
      nodes.resolve({0});
    }
    nodes.start({nodes.all.begin(), nodes.all.end() - 1});
    nodes.world.run_ms(4'000);
    const uint64_t before = nodes.world.driver(50).messages_sent;
    nodes.world.run_ms(2'000);
    // Greeting and answering every node in each round would take 784 messages.
    EXPECT_LT(nodes.world.driver(50).messages_sent - before, 200U);
    nodes.start(nodes.all);
    nodes.world.run_ms(12'000);
    EXPECT_TRUE(nodes.world.all_see_each_other(nodes.all));
    EXPECT_EQ(nodes.stored_clusters(), 1U);
  }
}

TEST(FormationByName, AnExpectedMajorityFormsOneClusterWhateverDnsAnswers) {
  std::size_t formed_early = 0;
  for (uint64_t prng_seed = 1; prng_seed <= 400; ++prng_seed) {
    SCOPED_TRACE("prng_seed " + std::to_string(prng_seed));
    const auto expected = static_cast<uint32_t>(2 + prng_seed / 3 % 3);
    NamedNodes nodes(expected + prng_seed / 9 % expected, expected, prng_seed);
    nodes.disturb(true);
    ASSERT_LE(nodes.stored_clusters(), 1U);
    formed_early += nodes.stored_clusters();
    ASSERT_TRUE(nodes.heals());
  }
  EXPECT_GT(formed_early, 40U);  // Faults occurred both before and after formation.
  EXPECT_LT(formed_early, 360U);
}

TEST(FormationByName, ANameThatListsAllNodesGivesOneClusterWhateverIsExpected) {
  for (uint64_t prng_seed = 1; prng_seed <= 150; ++prng_seed) {
    SCOPED_TRACE("prng_seed " + std::to_string(prng_seed));
    NamedNodes nodes(3 + prng_seed % 5, static_cast<uint32_t>(prng_seed % 4), prng_seed);
    nodes.disturb(false);
    ASSERT_TRUE(nodes.heals());
  }
}

TEST(FormationByName, NodesThatSeeOnlyThemselvesWait) {
  for (const uint32_t expected : {0U, 3U}) {
    NamedNodes nodes(3, expected);
    for (const std::size_t node : nodes.all) {
      nodes.world.resolve(node, {node});
    }
    nodes.start(nodes.all);
    nodes.world.run_ms(30'000);
    EXPECT_EQ(nodes.stored_clusters(), 0U);
    EXPECT_TRUE(nodes.world.has_logged(0, "bootstrap-expect"));
    EXPECT_TRUE(nodes.heals());
  }
}

TEST(FormationByName, OneCommonSeedIsEnough) {
  for (uint64_t prng_seed = 1; prng_seed <= 40; ++prng_seed) {
    NamedNodes nodes(4, prng_seed % 2 == 0 ? 4 : 0, prng_seed);
    nodes.resolve({0});
    nodes.start(nodes.all);
    EXPECT_TRUE(nodes.forms(nodes.all)) << prng_seed;
  }
}

TEST(FormationByName, OnlyAMajorityOfTheListedNodesFormsWithoutTheRest) {
  NamedNodes nodes(5, 2);
  nodes.start({0, 1});
  nodes.world.run_ms(30'000);
  EXPECT_EQ(nodes.stored_clusters(), 0U);
  nodes.start({2});
  EXPECT_TRUE(nodes.forms({0, 1, 2}));
  EXPECT_TRUE(nodes.heals());
}

TEST(FormationByName, WipedNodesRejoinARunningClusterThatDnsOmits) {
  for (uint64_t prng_seed = 1; prng_seed <= 20; ++prng_seed) {
    NamedNodes nodes(5, 2, prng_seed);
    ASSERT_TRUE(nodes.heals());
    nodes.resolve({0, prng_seed % 2});
    nodes.world.wipe(0);
    nodes.world.wipe(1);
    nodes.start(nodes.all);
    EXPECT_TRUE(nodes.forms(nodes.all)) << prng_seed;
  }
}

TEST(FormationByName, WipedNodesFormNoClusterBesideAnUnreachableOne) {
  NamedNodes nodes(5, 3);
  ASSERT_TRUE(nodes.heals());
  nodes.world.part({0, 1, 2}, {3, 4}, true);
  for (const std::size_t node : {0, 1, 2}) {
    nodes.world.wipe(node);
  }
  nodes.start(nodes.all);
  nodes.world.run_ms(60'000);
  EXPECT_EQ(nodes.stored_clusters(), 1U);
  EXPECT_TRUE(nodes.heals());
}

}  // namespace
}  // namespace kindred::membership_test
