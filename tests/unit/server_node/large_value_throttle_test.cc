#include "server/peers/large_value_throttle.h"

#include <gtest/gtest.h>

#include "server/peers/transfer_progress.h"

namespace kindred {
namespace {

constexpr uint64_t kLaterUs = 1'000'000;

TEST(LargeValueThrottleTest, ThrottlesOnlyWhileSmallRequestsAreServed) {
  peers::LargeValueThrottle pace;
  pace.set_rate(1'000'000);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 0U);
  pace.note_small_request(kLaterUs);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 10U);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs + peers::LargeValueThrottle::kServedUs + 1), 0U);
  pace.set_rate(0);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 0U);
}

TEST(LargeValueThrottleTest, ValuesShareTheRateWithoutStarving) {
  peers::LargeValueThrottle pace;
  pace.set_rate(1'000'000);
  pace.note_small_request(kLaterUs);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 10U);
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 20U);
  EXPECT_EQ(pace.pause_ms(10'000'000, kLaterUs), peers::LargeValueThrottle::kPauseUsMax / 1000);
}

TEST(LargeValueThrottleTest, DiskHasASeparateLimitThatCanBeSuspended) {
  peers::LargeValueThrottle pace;
  pace.set_rate(1'000'000);
  pace.note_small_request(kLaterUs);
  EXPECT_FALSE(pace.is_disk_progressing(kLaterUs));
  EXPECT_EQ(pace.pause_ms(10'000, kLaterUs), 10U);
  EXPECT_EQ(pace.disk_pause_ms(10'000, kLaterUs), 10U);
  pace.suspend_disk_throttle(kLaterUs);
  EXPECT_EQ(pace.disk_pause_ms(10'000, kLaterUs), 0U);
  EXPECT_TRUE(pace.is_disk_progressing(kLaterUs));
}

TEST(TransferProgressTest, KeysAreAnnouncedImmediatelyThenPeriodically) {
  peers::TransferProgress transfers;
  EXPECT_TRUE(transfers.record_key(7, kLaterUs));
  EXPECT_FALSE(transfers.record_key(7, kLaterUs + 1));
  EXPECT_EQ(transfers.progress_us(7), kLaterUs + 1);
  EXPECT_TRUE(transfers.record_key(7, kLaterUs + peers::TransferProgress::kReportIntervalUs));
  EXPECT_EQ(transfers.progress_us(8), 0U);
}

}  // namespace
}  // namespace kindred
