#include "server/peers/send_window.h"

#include <gtest/gtest.h>

namespace kindred::peers {
namespace {

TEST(SendWindow, FillsSlowAndFastPathsWithoutALongQueue) {
  constexpr uint64_t kDistanceUs = 150'000;
  constexpr uint64_t kSettledUs = 3'000'000;
  for (const uint64_t megabits : {16, 1000}) {
    SendWindow window;
    window.set_distance(kDistanceUs);
    std::deque<uint64_t> credits_us;
    uint64_t path_free_us = 0;
    for (uint64_t now_us = 0; now_us < 3 * kSettledUs; credits_us.pop_front()) {
      while (!window.is_full()) {
        window.note_sent(peer::kCreditBytes, now_us);
        path_free_us = std::max(path_free_us, now_us) + peer::kCreditBytes * 8 / megabits;
        credits_us.push_back(path_free_us + kDistanceUs);
      }
      ASSERT_TRUE(now_us < kSettledUs || path_free_us < now_us + 3 * kDistanceUs) << megabits;
      now_us = credits_us.front();
      window.note_credit(now_us);
      ASSERT_TRUE(now_us < kSettledUs || path_free_us >= now_us) << megabits << " is idle";
    }
  }
}

TEST(SendWindow, OnlyABusyLinkDelaysItsBatches) {
  SendWindow window;
  window.set_distance(60'000);
  uint64_t now_us = 1'000'000;
  for (int i = 0; i < 100; ++i, now_us += 6000) {
    EXPECT_EQ(window.batch_delay_us(now_us), 0U);
    window.note_sent(100, now_us);
  }
  for (int i = 0; i < 100; ++i) {
    window.note_sent(100, now_us);
  }
  EXPECT_EQ(window.batch_delay_us(now_us), 5000U);
}

}  // namespace
}  // namespace kindred::peers
