#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>

#include "replication/membership/changes/key_edits.h"
#include "tests/unit/membership/world.h"

namespace kindred::membership_test {
namespace {

class ThreeNodeFlushTest : public testing::Test {
 protected:
  void found() {
    for (int i = 0; i < 3; ++i) {
      world_.add({0, 1, 2});
    }
    for (std::size_t node = 0; node < 3; ++node) {
      world_.start(node);
    }
    ASSERT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1, 2}); }, 5'000));
    world_.run_ms(1'000);
  }
  void request(std::size_t node, ChangeToken token, const membership::DatabaseChange& change = {}) {
    world_.request_flush(node, token, change);
  }
  bool await_barrier(std::size_t node, bool is_raised, uint64_t ms_max) {
    return world_.run_until(
        [&] { return (world_.driver(node).installed->barrier != 0) == is_raised; }, ms_max);
  }
  /// Returns the flush's error (empty on success), or "pending" if it takes longer than `ms_max`.
  std::string outcome(std::size_t node, ChangeToken token, uint64_t ms_max = 1'250) {
    auto& done = world_.driver(node).flushes_done;
    world_.run_until([&] { return done.contains(token); }, ms_max);
    return done.contains(token) ? done[token] : "pending";
  }
  Stamp stamp_of(std::size_t node) { return world_.driver(node).installed->flush_stamp; }

  World world_{41};
};

TEST_F(ThreeNodeFlushTest, TimestampIsHighestAndDurableOnAllNodes) {
  found();
  const uint64_t now_ms = world_.local_time(0).unix_ms;
  world_.driver(1).shards_highest = stamp_at_ms(now_ms + 30'000) + 7;
  request(0, 1);
  EXPECT_EQ(outcome(0, 1), "");
  for (std::size_t node = 0; node < 3; ++node) {
    EXPECT_GT(stamp_of(node), stamp_at_ms(now_ms + 30'000) + 7);
    EXPECT_EQ(stamp_of(node), stamp_of(0));
    EXPECT_EQ(world_.disk(node)->cluster_config->flush_stamp, stamp_of(0))
        << "answered, not synced";
  }
  EXPECT_LT(stamp_of(0), stamp_at_ms(now_ms + 40'000));
}

TEST_F(ThreeNodeFlushTest, TimestampExceedsTheFastestClock) {
  found();
  world_.set_clock_ahead_ms(2, 90);  // Too small for a jump, so the offset adjusts slowly.
  const uint64_t before_ms = world_.local_time(0).unix_ms;
  request(0, 1);
  EXPECT_EQ(outcome(0, 1), "");
  EXPECT_GT(stamp_unix_ms(stamp_of(0)), before_ms + 85);
}

TEST_F(ThreeNodeFlushTest, ConcurrentFlushesAgreeAndLaterOnesAreNewer) {
  found();
  request(0, 1);
  request(1, 2);
  EXPECT_EQ(outcome(0, 1), "");
  EXPECT_EQ(outcome(1, 2), "");
  world_.run_ms(1'500);
  const Stamp first = stamp_of(0);
  EXPECT_EQ(stamp_of(1), first);
  EXPECT_EQ(stamp_of(2), first);
  request(2, 3);
  EXPECT_EQ(outcome(2, 3), "");
  EXPECT_GT(stamp_of(2), first);
}

TEST_F(ThreeNodeFlushTest, DoesNotWaitForAMemberThatIsDownWhichGetsItLater) {
  found();
  world_.crash(1);
  world_.run_ms(100);
  request(0, 1);
  EXPECT_EQ(outcome(0, 1), "");
  EXPECT_NE(stamp_of(0), 0u);
  EXPECT_EQ(stamp_of(2), stamp_of(0));
  world_.start(1);
  EXPECT_TRUE(world_.run_until([&] { return stamp_of(1) == stamp_of(0); }, 2'000));
}

TEST_F(ThreeNodeFlushTest, NeedsAMajority) {
  found();
  world_.crash(1);
  world_.crash(2);
  world_.run_ms(100);
  request(0, 1);
  EXPECT_THAT(
      outcome(0, 1, 0),
      testing::StartsWith(
          "NOMAJORITY FLUSHALL needs a majority of the 3 members, up=1, nothing was applied; "));
  world_.run_ms(3'000);
  EXPECT_EQ(stamp_of(0), 0u);
}

TEST_F(ThreeNodeFlushTest, SimultaneousSwapsBothTakeEffect) {
  found();
  request(0, 1, {.swapped = std::pair(0, 1)});
  request(1, 2, {.swapped = std::pair(0, 1)});
  EXPECT_EQ(outcome(0, 1), "");
  EXPECT_EQ(outcome(1, 2), "");
  EXPECT_EQ(world_.driver(2).installed->database_numbered(0), 0);
}

TEST_F(ThreeNodeFlushTest, ManyFlushesOnAllNodesSucceed) {
  found();
  for (DatabaseId database = 0; database < 90; ++database) {
    request(database % 3, database, {.flushed = only_database(database)});
  }
  for (DatabaseId database = 0; database < 90; ++database) {
    EXPECT_EQ(outcome(database % 3, database), "");
    EXPECT_NE(world_.driver(0).installed->database(database).flush_stamp, 0U);
  }
  EXPECT_EQ(world_.driver(0).installed->database(90).flush_stamp, 0U);
}

TEST_F(ThreeNodeFlushTest, TheTimestampIsCollectedBehindTheBarrier) {
  found();
  request(0, 1);
  ASSERT_TRUE(await_barrier(1, /*is_raised=*/true, 1'000));
  world_.driver(1).shards_highest = stamp_at_ms(world_.local_time(0).unix_ms + 30'000);
  EXPECT_EQ(outcome(0, 1), "");
  EXPECT_GT(stamp_of(0), world_.driver(1).shards_highest);
  EXPECT_TRUE(await_barrier(1, /*is_raised=*/false, 0));
}

TEST_F(ThreeNodeFlushTest, ALogWithoutALeaderAppliesNothingAndLiftsTheBarrier) {
  found();
  request(0, 1);
  ASSERT_TRUE(await_barrier(1, /*is_raised=*/true, 1'000));
  world_.driver(1).shards_highest = membership::kUnsettledStamp;
  EXPECT_THAT(outcome(0, 1), testing::HasSubstr("nothing was applied"));
  EXPECT_TRUE(await_barrier(2, /*is_raised=*/false, 200));
  EXPECT_EQ(stamp_of(0), 0U);
}

TEST_F(ThreeNodeFlushTest, TheBarrierOfACrashedMemberIsLiftedAtOnce) {
  found();
  request(0, 1);
  ASSERT_TRUE(await_barrier(1, /*is_raised=*/true, 1'000));
  world_.crash(0);
  EXPECT_TRUE(await_barrier(1, /*is_raised=*/false, 300));
}

TEST_F(ThreeNodeFlushTest, AMemberWhoseBarrierWasLiftedAppliesNothing) {
  found();
  request(0, 1);
  ASSERT_TRUE(await_barrier(1, /*is_raised=*/true, 1'000));
  world_.driver(1).shards_highest = membership::kUnsettledStamp;
  const auto lifted = world_.request_edit(2, [](membership::ClusterConfig* next) {
    membership::set_barrier(0, next);
    return Result<>();
  });
  ASSERT_EQ(world_.change_outcome(2, lifted), "ok");
  world_.driver(1).shards_highest = 1;
  EXPECT_THAT(outcome(0, 1), testing::StartsWith("TRYAGAIN another member cancelled FLUSHALL"));
  EXPECT_EQ(stamp_of(0), 0U);
}

TEST_F(ThreeNodeFlushTest, TheBarrierOfAHungMemberIsLiftedAfterTheTimeout) {
  found();
  request(0, 1);
  ASSERT_TRUE(await_barrier(1, /*is_raised=*/true, 1'000));
  world_.hang(0, true);
  EXPECT_TRUE(await_barrier(1, /*is_raised=*/false, 1'300));
}

TEST_F(ThreeNodeFlushTest, HangInTheFirstPhaseAppliesNothing) {
  found();
  world_.hang(1, true);
  request(0, 1);
  EXPECT_THAT(
      outcome(0, 1),
      testing::StartsWith(
          "NOREPLICAS FLUSHALL needs all 3 live members, answered=2, nothing was applied; "));
  world_.run_ms(3'000);
  EXPECT_EQ(stamp_of(0), 0u);
  EXPECT_EQ(stamp_of(2), 0u);
}

TEST_F(ThreeNodeFlushTest, SurvivesACrashInTheSecondPhase) {
  found();
  request(0, 1);
  ASSERT_TRUE(world_.run_until([&] { return stamp_of(0) != 0 || stamp_of(2) != 0; }, 1'000));
  world_.crash(1);
  EXPECT_EQ(outcome(0, 1), "");
  world_.start(1);
  EXPECT_TRUE(
      world_.run_until([&] { return stamp_of(1) != 0 && stamp_of(1) == stamp_of(0); }, 2'000));
  EXPECT_TRUE(world_.run_until(
      [&] { return world_.disk(1)->cluster_config->flush_stamp == stamp_of(1); }, 1'000));
}

TEST_F(ThreeNodeFlushTest, ClocksADayApartAreRefused) {
  found();
  world_.driver(1).shards_highest = stamp_at_ms(world_.local_time(0).unix_ms + 90'000'000);
  request(0, 1);
  EXPECT_THAT(outcome(0, 1), testing::StartsWith("ERR FLUSHALL refused"));
  world_.run_ms(2'000);
  EXPECT_EQ(stamp_of(0), 0u);
}

TEST_F(ThreeNodeFlushTest, TimestampFarAheadFromAMemberIsRejected) {
  found();
  auto flushed = std::make_shared<membership::ClusterConfig>(
      membership::next_config(*world_.machine(0).cluster_config()));
  flushed->flush_stamp = UINT64_MAX - 1;
  world_.inject(
      0, World::address(1),
      membership::Accept{
          world_.sender(1), membership::number_of(*flushed), {9, world_.driver(1).self}, flushed});
  world_.run_ms(1'000);
  EXPECT_EQ(stamp_of(0), 0u);
  EXPECT_EQ(world_.machine(0).metrics().rejected_messages, 1u);
}

/// Flushes a database of five nodes, after or while the last `down` of them crash.
struct FiveNodeFlush {
  std::size_t down = 1;
  uint32_t replicas = 3;
  Keyspaces keyspaces = {};
  bool has_two_sites = false;
  bool has_local_quorums = false;
  bool crashes_late = false;

  std::string run(DatabaseId database = 0) const {
    World world(43);
    const std::vector<std::size_t> all = {0, 1, 2, 3, 4};
    for (const std::size_t node : all) {
      membership::MembershipConfig& config = world.config(world.add(all));
      config.replicas = replicas;
      config.keyspaces = keyspaces;
      config.datacenter = !has_two_sites ? "" : node < 3 ? "east" : "west";
    }
    std::ranges::for_each(all, std::bind_front(&World::start, &world));
    EXPECT_TRUE(world.run_until([&] { return world.all_see_each_other(all); }, 5'000));
    world.run_ms(1'000);
    const auto stamp = [&] { return world.driver(0).installed->flush_stamp; };
    world.request_flush(
        0, 1, {.flushed = only_database(database), .has_local_quorums = has_local_quorums});
    world.run_until([&] { return !crashes_late || stamp() != 0; }, 1'000);
    for (std::size_t node = all.size() - down; node < all.size(); ++node) {
      world.crash(node);
    }
    world.run_ms(2'000);
    const std::string error = world.driver(0).flushes_done.at(1);
    EXPECT_EQ(stamp() == 0, error.starts_with("NOREPLICAS")) << error;
    return error.substr(0, error.find(' '));
  }
};

TEST(Flush, FailsIfTheMembersThatAreDownCouldServeAKey) {
  EXPECT_EQ(FiveNodeFlush().run(), "");
  EXPECT_EQ(FiveNodeFlush{.down = 2}.run(), "NOREPLICAS");
  EXPECT_EQ((FiveNodeFlush{.down = 2, .crashes_late = true}.run()), "NOQUORUM");
  EXPECT_EQ(FiveNodeFlush{.replicas = 2}.run(), "NOREPLICAS");

  const FiveNodeFlush single{.keyspaces = {{.pattern = full_pattern(1, "k*"), .replicas = 1}}};
  EXPECT_EQ(single.run(0), "");
  EXPECT_EQ(single.run(1), "NOREPLICAS");

  FiveNodeFlush sites{.down = 2, .replicas = 5, .has_two_sites = true};
  EXPECT_EQ(sites.run(), "");
  sites.has_local_quorums = true;
  EXPECT_EQ(sites.run(), "NOREPLICAS");
}

TEST(Flush, WorksAloneAndNotBeforeFormation) {
  World world(42);
  world.add({});
  world.add({0, 1, 2});
  world.start(0);
  world.start(1);
  world.run_ms(100);
  for (const std::size_t node : {0, 1}) {
    world.request_flush(node, 9);
  }
  world.run_ms(100);
  EXPECT_EQ(world.driver(0).flushes_done[9], "");
  EXPECT_NE(world.driver(0).installed->flush_stamp, 0u);
  EXPECT_THAT(world.driver(1).flushes_done[9], testing::StartsWith("LOADING"));
}

}  // namespace
}  // namespace kindred::membership_test
