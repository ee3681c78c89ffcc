#include "server/worker/batch_delay.h"

#include <gtest/gtest.h>

#include <array>

namespace kindred {
namespace {

class BatchDelayTest : public testing::Test {
 protected:
  /// Simulates requests from `clients` clients in one loop iteration. Returns whether the worker
  /// then waits for more.
  bool turn(size_t clients, uint64_t delay_us_max = 500) {
    for (size_t i = 0; i < clients; ++i) {
      delay_.note_read(clients_[i], now_us_);
    }
    return delay_.waits_for_more(now_us_, delay_us_max);
  }
  void period_with_busy(size_t clients) {
    turn(clients);
    turn(0);
    now_us_ += worker::BatchDelay::kPeriodUs;
  }

  worker::BatchDelay delay_;
  std::array<worker::BatchDelay::Client, 100> clients_{};
  uint64_t now_us_ = 0;
};

TEST_F(BatchDelayTest, WaitsForHalfOfTheBusyClients) {
  period_with_busy(50);
  EXPECT_TRUE(turn(12));
  EXPECT_TRUE(turn(12));
  EXPECT_FALSE(turn(1));
  EXPECT_TRUE(turn(1));
}

TEST_F(BatchDelayTest, CountsTheClientsOfOtherWorkersOnce) {
  for (const uint8_t worker : std::array<uint8_t, 4>{1, 2, 3, 1}) {
    delay_.note_frame(worker, /*busy_clients=*/4, now_us_);
  }
  period_with_busy(4);
  delay_.note_frame(1, 4, now_us_);
  EXPECT_EQ(delay_.busy_clients(now_us_), 16U);
  EXPECT_TRUE(turn(0));
  EXPECT_EQ(delay_.busy_clients(now_us_ + 2 * worker::BatchDelay::kPeriodUs), 0U);
}

TEST_F(BatchDelayTest, EndsWithoutNewInputOrAtTheDeadline) {
  period_with_busy(50);
  EXPECT_TRUE(turn(1));
  EXPECT_FALSE(turn(0));
  EXPECT_TRUE(turn(1));
  now_us_ += 500;
  EXPECT_FALSE(turn(1));
  EXPECT_FALSE(turn(1, /*delay_us_max=*/0));
}

TEST_F(BatchDelayTest, FewClientsNeverWait) {
  period_with_busy(worker::BatchDelay::kBusyClientsMin - 1);
  EXPECT_FALSE(turn(1));
}

TEST_F(BatchDelayTest, SequentialClientsNeverWait) {
  for (worker::BatchDelay::Client& client : clients_) {
    delay_.note_read(client, now_us_ += worker::BatchDelay::kPeriodUs / 40);
    EXPECT_FALSE(delay_.waits_for_more(now_us_, 500));
    delay_.note_answered(client);
  }
}

TEST_F(BatchDelayTest, BlockedClientsStopCountingAsBusy) {
  period_with_busy(50);
  period_with_busy(1);
  EXPECT_FALSE(turn(1));
}

}  // namespace
}  // namespace kindred
