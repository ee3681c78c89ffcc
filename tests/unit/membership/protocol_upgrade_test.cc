#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {
namespace {

class ProtocolUpgrades : public testing::Test {
 protected:
  static constexpr membership::ProtocolRange kOld{17, 17};
  static constexpr membership::ProtocolRange kNew{17, 18};

  ~ProtocolUpgrades() override { EXPECT_EQ(world_.config_violation(), ""); }

  void form(const std::vector<std::size_t>& nodes = {0, 1, 2},
            membership::ProtocolRange release = kOld) {
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      world_.config(world_.add(nodes)).protocols = release;
    }
    for (const std::size_t node : nodes) {
      world_.start(node);
    }
    ASSERT_TRUE(world_.run_until([&] { return world_.all_see_each_other(nodes); }, 5'000));
  }
  void install(const std::vector<std::size_t>& nodes, membership::ProtocolRange release) {
    for (const std::size_t node : nodes) {
      world_.config(node).protocols = release;
      world_.restart(node);
      world_.run_ms(10'000);
    }
  }
  int version(std::size_t node = 0) { return world_.driver(node).installed->protocol_version; }
  std::string fatal(std::size_t node) { return world_.driver(node).fatal.value_or(""); }

  World world_{1};
};

TEST_F(ProtocolUpgrades, TheVersionRisesWithTheLastMember) {
  form();
  install({0, 1}, {17, 19});
  EXPECT_EQ(version(), 17);
  install({2}, kNew);
  EXPECT_THAT((std::vector{version(0), version(1), version(2)}), testing::Each(18));
}

TEST_F(ProtocolUpgrades, ANewClusterStartsAtTheNewestVersion) {
  form({0, 1, 2}, kNew);
  EXPECT_EQ(version(), 18);
  EXPECT_EQ(world_.driver(0).installed->epoch, 1U);
}

TEST_F(ProtocolUpgrades, ASingleMemberUpgrades) {
  form({0});
  install({0}, kNew);
  EXPECT_EQ(version(), 18);
}

TEST_F(ProtocolUpgrades, AMemberThatIsDownCanStillBeRolledBack) {
  form();
  install({0, 1}, kNew);
  world_.crash(1);
  install({2}, kNew);
  world_.config(1).protocols = kOld;
  world_.start(1);
  world_.run_ms(10'000);
  EXPECT_EQ(fatal(1), "");
  EXPECT_EQ(version(), 17);
}

TEST_F(ProtocolUpgrades, AnOldReleaseCanNeitherJoinNorStartAfterwards) {
  form();
  install({0, 1, 2}, kNew);
  const std::size_t newcomer = world_.add({0, 1});
  world_.config(newcomer).protocols = kOld;
  world_.start(newcomer);
  install({2}, kOld);
  for (const std::size_t node : {newcomer, std::size_t{2}}) {
    EXPECT_THAT(fatal(node), testing::HasSubstr("uses protocol version 18, but this release"));
  }
  EXPECT_EQ(world_.driver(0).installed->members.size(), 3U);
}

TEST_F(ProtocolUpgrades, AReleaseThatHasDroppedTheVersionDoesNotStart) {
  form();
  install({1}, {18, 19});
  EXPECT_THAT(fatal(1), testing::HasSubstr("intermediate release"));
}

}  // namespace
}  // namespace kindred::membership_test
