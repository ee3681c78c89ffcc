#include "replication/membership/clock/cluster_clock.h"

#include <gtest/gtest.h>

#include <cmath>
#include <numeric>
#include <random>
#include <utility>
#include <vector>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

std::vector<ClockReading> readings(const std::vector<int64_t>& differences_ms,
                                   int64_t uncertainty_ms = 0) {
  std::vector<ClockReading> all;
  all.reserve(differences_ms.size());
  for (const int64_t difference_ms : differences_ms) {
    all.push_back({difference_ms, uncertainty_ms});
  }
  return all;
}

/// A running peer whose wall clock and cluster time are this far ahead of our wall clock.
ClockReading running(int64_t wall_ms, int64_t cluster_ms, int64_t uncertainty_ms = 0) {
  return {wall_ms, uncertainty_ms, {cluster_ms - wall_ms, /*is_set=*/true}};
}

TEST(ClusterClock, ARestartedNodeAdoptsTheTimeOfItsOnlyPeer) {
  for (const int64_t peer_ms : {-60'000, 60'000}) {
    ClusterClock clock;
    clock.end_heartbeat(std::vector{running(peer_ms, peer_ms)}, 3);
    EXPECT_TRUE(clock.is_set());
    EXPECT_EQ(clock.offset_ms(), peer_ms);
    EXPECT_EQ(clock.error_ms(), 0U);
  }
}

TEST(ClusterClock, ARunningNodeIgnoresARestartedPeer) {
  for (const int64_t peer_ms : {-60'000, 60'000}) {
    ClusterClock clock;
    clock.end_heartbeat(readings({0, 0}), 3);
    EXPECT_FALSE(clock.end_heartbeat(readings({peer_ms}), 3));
    EXPECT_EQ(clock.error_ms(), 0U);
  }
}

TEST(ClusterClock, UndecidedNodesTakeTheEarlierTimeAndProlongTtls) {
  for (const int64_t peer_ms : {-60'000, 60'000}) {
    ClusterClock clock;
    clock.end_heartbeat(readings({peer_ms}), 3);
    EXPECT_EQ(clock.offset_ms(), std::min<int64_t>(0, peer_ms));
    EXPECT_EQ(clock.error_ms(), 60'000U);
    EXPECT_EQ(clock.claim(), ClockClaim()) << "a guess is neither saved nor passed on";
    clock.end_heartbeat(readings({peer_ms, 0}), 3);
    EXPECT_TRUE(clock.is_set());
    EXPECT_EQ(clock.offset_ms(), 0);
    EXPECT_EQ(clock.error_ms(), 0U);
  }
}

TEST(ClusterClock, TtlsAllowForAPeerThatIsAheadBeyondTheNetworkDelay) {
  ClusterClock clock;
  clock.end_heartbeat(std::vector{running(0, 0), running(0, 90, /*uncertainty_ms=*/100)}, 3);
  EXPECT_EQ(clock.error_ms(), 0U);
  clock.end_heartbeat(std::vector{running(0, 0), running(0, 400, /*uncertainty_ms=*/100)}, 3);
  EXPECT_EQ(clock.error_ms(), 300U);
}

TEST(ClusterClock, WrongClocksOfAMinorityAndSlowAnswersProlongNoTtl) {
  for (const auto& others :
       {readings({0, 60'000}), readings({60'000, 60'000}), readings({0, 0, -60'000}),
        readings({0, 0, 0, 60'000}), readings({-90, -80, 70, 60}, /*uncertainty_ms=*/100)}) {
    ClusterClock clock;
    clock.end_heartbeat(others, others.size() + 1);
    EXPECT_TRUE(clock.is_set());
    EXPECT_EQ(clock.error_ms(), 0U);
  }
}

TEST(ClusterClock, TheErrorStaysWhileNobodyAnswers) {
  ClusterClock clock;
  clock.end_heartbeat(readings({400}), 2);
  EXPECT_EQ(clock.error_ms(), 400U);
  clock.end_heartbeat({}, 2);
  EXPECT_EQ(clock.error_ms(), 400U);
}

TEST(ClusterClock, JumpsForwardOnlyAsFarAsTheEarliestClock) {
  ClusterClock clock;
  clock.end_heartbeat(readings({60'000, 60'000}), 3);
  clock.end_heartbeat(std::vector{running(90'000, 60'000), running(95'000, 60'000)}, 3);
  EXPECT_EQ(clock.offset_ms(), 60'000) << "our clock is behind, and the others are ahead";

  ClusterClock behind;
  behind.end_heartbeat(readings({-60'000, -60'000}), 3);
  behind.end_heartbeat(std::vector{running(90'000, -60'000), running(95'000, -60'000)}, 3);
  EXPECT_EQ(behind.offset_ms(), 0);
}

// Nodes crash and restart at random, and the first one's clock is set to and fro. No node that
// serves may get ahead of the true time, or compute a TTL from an earlier time.
TEST(ClusterClock, OneWrongClockEndsNoTtlEarly) {
  constexpr int64_t kErrorMsMax = 2 * ClusterClock::kToleranceMs;
  for (uint64_t seed = 0; seed < 8; ++seed) {
    std::mt19937_64 random(seed);
    World world(seed);
    std::vector<std::size_t> all(seed % 2 == 0 ? 3 : 5);
    std::ranges::iota(all, 0);
    for (std::size_t i = 0; i < all.size(); ++i) {
      world.add(all);
    }
    std::ranges::for_each(all, [&](std::size_t node) { world.start(node); });
    ASSERT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 5'000));
    world.run_ms(1'000);
    const auto true_ms = [&] { return static_cast<int64_t>(world.local_time(1).unix_ms); };
    const auto is_running = [&](std::size_t node) { return world.is_running(node); };
    for (int fault = 0; fault < 40; ++fault) {
      const std::size_t node = random() % all.size();
      if (random() % 3 == 0) {
        world.set_clock_ahead_ms(0, (static_cast<int64_t>(random() % 5) - 2) * 30'000);
      } else if (!world.is_running(node)) {
        world.start(node);
      } else if (std::cmp_greater(std::ranges::count_if(all, is_running), all.size() / 2 + 1)) {
        world.crash(node);
      } else {
        world.restart(node);
      }
      for (uint64_t steps = random() % 60; steps != 0; --steps) {
        world.run_ms(10);
        for (const std::size_t one : all) {
          if (world.is_running(one) && world.machine(one).knows_time()) {
            const Membership& machine = world.machine(one);
            const int64_t ahead_ms =
                static_cast<int64_t>(machine.cluster_ms(world.local_time(one))) - true_ms();
            SCOPED_TRACE(testing::Message() << "seed " << seed << ", fault " << fault);
            ASSERT_LE(ahead_ms, kErrorMsMax) << one;
            ASSERT_GE(ahead_ms + static_cast<int64_t>(machine.clock_error_ms()), -kErrorMsMax)
                << one;
          }
        }
      }
    }
  }
}

TEST(ClusterClock, JumpsOnceThenSlews) {
  ClusterClock clock;
  const auto first = readings({900, 1'000});
  EXPECT_TRUE(clock.end_heartbeat(first, 3));
  EXPECT_EQ(clock.offset_ms(), 900);
  const auto second = readings({1'000, 1'000});
  EXPECT_TRUE(clock.end_heartbeat(second, 3));
  EXPECT_EQ(clock.offset_ms(), 905);
  EXPECT_EQ(clock.setting().cluster_ms({0, 10'000}), 10'905u);
}

TEST(ClusterClock, StandsStillWithoutAMajorityOfAtLeastThree) {
  ClusterClock clock;
  clock.restore(40);
  const auto one = readings({900});
  const auto two = readings({900, 900});
  EXPECT_FALSE(clock.end_heartbeat({}, 1));
  EXPECT_FALSE(clock.end_heartbeat(one, 2));
  EXPECT_FALSE(clock.end_heartbeat(one, 3));
  EXPECT_FALSE(clock.end_heartbeat(two, 6));
  EXPECT_EQ(clock.offset_ms(), 40);
  EXPECT_TRUE(clock.end_heartbeat(two, 5));
  EXPECT_EQ(clock.offset_ms(), 900);
}

TEST(ClusterClock, ClampsToTheValidRange) {
  ClusterClock clock;
  clock.restore(-5'000);
  EXPECT_EQ(clock.setting().cluster_ms({0, 1'000}), 0u);
  clock.restore(5'000);
  EXPECT_EQ(clock.setting().cluster_ms({0, UINT64_MAX}), ClusterClock::kUnixMsMax);
}

/// Three nodes, the first with its clock an hour ahead.
class WrongClock : public testing::Test {
 protected:
  void SetUp() override {
    for (int i = 0; i < 3; ++i) {
      world_.add({0, 1, 2});
    }
    world_.set_clock_ahead_ms(0, 3'600'000);
    world_.set_clock_ahead_ms(1, -8);
    for (std::size_t node = 0; node < 3; ++node) {
      world_.start(node);
    }
    ASSERT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1, 2}); }, 5'000));
    world_.run_ms(10'000);
  }
  /// Returns the node's cluster time minus the third node's wall clock, which is accurate.
  int64_t error_ms(std::size_t node) {
    const uint64_t reading = world_.machine(node).cluster_ms(world_.local_time(node));
    return static_cast<int64_t>(reading) - static_cast<int64_t>(world_.local_time(2).unix_ms);
  }

  World world_{31};
};

TEST_F(WrongClock, FollowsTheOthersAndSaysSo) {
  EXPECT_LE(std::abs(error_ms(0)), 5);
  EXPECT_LE(std::abs(error_ms(1)), 5);
  EXPECT_LE(std::abs(error_ms(2)), 5);
  EXPECT_TRUE(world_.has_logged(0, "ms off the cluster's time"));
  EXPECT_FALSE(world_.has_logged(1, "ms off the cluster's time"));
}

TEST_F(WrongClock, KeepsItsOffsetOverARestartAlone) {
  world_.crash(1);
  world_.crash(2);
  world_.restart(0);
  world_.run_ms(5'000);
  EXPECT_LE(std::abs(error_ms(0)), 5);
}

TEST_F(WrongClock, ClusterTimeIsStableWhenTheClockIsCorrected) {
  world_.set_clock_ahead_ms(0, 0);
  for (int step = 0; step < 200; ++step) {
    ASSERT_LE(std::abs(error_ms(0)), 5) << step;
    world_.run_ms(10);
  }
  EXPECT_LE(std::abs(world_.disk(0)->clock_offset_ms), 5);
}

TEST_F(WrongClock, TimeJumpsOnlyOnceAllClocksWereSet) {
  world_.set_clock_ahead_ms(1, 3'600'000);
  world_.run_ms(4'000);
  for (std::size_t node = 0; node < 3; ++node) {
    EXPECT_LE(std::abs(error_ms(node)), 20) << "it follows the third clock";
  }
  world_.set_clock_ahead_ms(2, 3'600'000);
  world_.run_ms(4'000);
  for (std::size_t node = 0; node < 3; ++node) {
    EXPECT_LE(std::abs(error_ms(node)), 5) << "it still does";
  }
}

// The monotonic clock stops during suspend, so resuming looks like a jump of the wall clock.
TEST(ClusterClock, OnePeerCorrectsItAfterSuspend) {
  ClusterClock clock;
  const auto others = readings({0, 0});
  clock.end_heartbeat(others, 3);
  clock.follow({0, 10'000}, 3);
  clock.follow({0, 90'000}, 3);
  clock.end_heartbeat(std::span(others).first(1), 3);
  EXPECT_EQ(clock.setting().cluster_ms({0, 90'000}), 90'000u);
}

// NTP often sets the clock just after a machine has started.
TEST(ClusterClock, FollowsAndReportsAJumpBeforeTheFirstMeasurement) {
  ClusterClock clock;
  clock.follow({0, 10'000}, 3);
  EXPECT_EQ(clock.follow({0, 90'000}, 3), 80'000);
  EXPECT_EQ(clock.setting().cluster_ms({0, 90'000}), 90'000u);
}

TEST(ClusterClock, UsesTheWallClockWhenAlone) {
  ClusterClock clock;
  const auto others = readings({0, 0});
  clock.end_heartbeat(others, 3);
  clock.follow({0, 10'000}, 3);
  EXPECT_EQ(clock.setting().cluster_ms({0, 90'000}), 10'000u);
  clock.follow({0, 10'000}, 1);
  EXPECT_EQ(clock.setting().cluster_ms({0, 90'000}), 90'000u);
}

/// `size` nodes that know each other, of which the first is down.
class ClockReadinessTest : public testing::Test {
 protected:
  void form(std::size_t size) {
    std::vector<std::size_t> all;
    for (std::size_t node = 0; node < size; ++node) {
      all.push_back(node);
    }
    for (std::size_t node = 0; node < size; ++node) {
      world_.add(all);
    }
    for (const std::size_t node : all) {
      world_.start(node);
    }
    ASSERT_TRUE(world_.run_until([&] { return world_.all_see_each_other(all); }, 5'000));
    world_.run_ms(1'000);
    world_.crash(0);
  }
  /// Starts node 0 with its clock an hour ahead and returns how long it takes to learn the cluster
  /// time. Connections to the nodes in `refuse` fail.
  uint64_t ms_until_known(const std::vector<std::size_t>& refuse = {}) {
    world_.set_clock_ahead_ms(0, kAheadMs);
    const uint64_t began_ms = world_.now_ms();
    world_.start(0);
    for (const std::size_t node : refuse) {
      world_.step(0, [&](Membership& machine, LocalTime now) {
        machine.link_down(World::address(node), now);
      });
    }
    EXPECT_TRUE(world_.run_until([&] { return world_.machine(0).knows_time(); }, 10'000));
    return world_.now_ms() - began_ms;
  }
  int64_t error_ms() {
    const uint64_t reading = world_.machine(0).cluster_ms(world_.local_time(0));
    return static_cast<int64_t>(reading) - static_cast<int64_t>(world_.local_time(1).unix_ms);
  }

  static constexpr int64_t kAheadMs = 3'600'000;
  World world_{37};
};

TEST_F(ClockReadinessTest, OnceAllPeersReportTheirClocks) {
  form(5);
  EXPECT_LE(ms_until_known(), 30U);
  EXPECT_LE(std::abs(error_ms()), 5);
}

TEST_F(ClockReadinessTest, WithoutOneWhoseLinkIsRefused) {
  form(4);
  world_.crash(3);
  EXPECT_LE(ms_until_known({3}), 30U);
  EXPECT_LE(std::abs(error_ms()), 5);
}

TEST_F(ClockReadinessTest, AtTheEndOfARoundWithoutOneThatHangs) {
  form(4);
  world_.hang(3, true);
  EXPECT_LE(ms_until_known(), Membership::kHeartbeatUs / 1000 + 10);
  EXPECT_LE(std::abs(error_ms()), 5);
}

TEST_F(ClockReadinessTest, FromOneRunningPeer) {
  form(3);
  world_.crash(2);
  EXPECT_LE(ms_until_known({2}), 30U);
  EXPECT_LE(std::abs(error_ms()), 5);
}

TEST_F(ClockReadinessTest, AfterTwoSecondsWhenNobodyAnswers) {
  form(3);
  world_.crash(1);
  world_.crash(2);
  const uint64_t waited_ms = ms_until_known();
  EXPECT_GE(waited_ms, 2'000U);
  EXPECT_LE(waited_ms, 2'010U);
  EXPECT_GE(error_ms(), kAheadMs - 10) << "it kept no offset";
  world_.start(2);
  EXPECT_TRUE(world_.run_until([&] { return std::abs(error_ms()) <= 5; }, 1'000));
}

TEST_F(ClockReadinessTest, FromTheOtherOfTwoMembers) {
  form(2);
  EXPECT_LE(ms_until_known(), 30U);
  EXPECT_LE(std::abs(error_ms()), 5);
}

}  // namespace
}  // namespace kindred::membership_test
