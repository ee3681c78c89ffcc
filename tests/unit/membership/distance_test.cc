#include "replication/membership/gossip/response_times.h"

#include <gtest/gtest.h>

#include <random>

namespace kindred::membership {
namespace {

void add_samples(DistanceEstimator& estimator, int count, uint64_t response_us) {
  for (int i = 0; i < count; ++i) {
    estimator.add(response_us);
  }
}

TEST(DistanceEstimator, KnowsARemotePeerFromItsFirstResponse) {
  DistanceEstimator estimator;
  estimator.set_remote(true);
  EXPECT_TRUE(estimator.add(180'000));  // The first probe also waits for the connection.
  EXPECT_TRUE(estimator.needs_samples());
  EXPECT_TRUE(estimator.add(60'000));
  EXPECT_FALSE(estimator.add(59'000));
  EXPECT_EQ(estimator.distance_us(), 60'000U);
  EXPECT_EQ(estimator.round_trip_us(), 59'000U);
}

TEST(DistanceEstimator, DetectsDistanceWithoutDataCentres) {
  DistanceEstimator estimator;
  EXPECT_FALSE(estimator.add(450'000));
  while (estimator.needs_samples()) {
    estimator.add(150'000);
  }
  EXPECT_EQ(estimator.distance_us(), 150'000U);
}

TEST(DistanceEstimator, DoesNotMistakeLoadForDistance) {
  DistanceEstimator estimator;
  EXPECT_FALSE(estimator.add(300'000));
  EXPECT_FALSE(estimator.add(200));
  EXPECT_FALSE(estimator.needs_samples());
  std::minstd_rand random(1);
  for (int i = 0; i < 10'000; ++i) {
    ASSERT_FALSE(estimator.add(20'000 + random() % 40'000));
  }
}

TEST(DistanceEstimator, IgnoresTheLateResponsesAfterAnOutage) {
  DistanceEstimator estimator;
  estimator.set_remote(true);
  add_samples(estimator, 20, 60'000);
  for (const uint64_t late_us : {1'900'000, 1'400'000, 900'000, 400'000}) {
    EXPECT_FALSE(estimator.add(late_us));
  }
}

TEST(DistanceEstimator, FollowsALastingChange) {
  for (const bool is_remote : {false, true}) {
    DistanceEstimator estimator;
    estimator.set_remote(is_remote);
    add_samples(estimator, 20, 200);
    add_samples(estimator, 16, 150'000);
    EXPECT_EQ(estimator.distance_us(), 150'000U);
    estimator.add(200);
    EXPECT_EQ(estimator.distance_us(), 0U);
  }
}

}  // namespace
}  // namespace kindred::membership
