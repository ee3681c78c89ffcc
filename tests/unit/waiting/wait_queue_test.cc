#include "replication/core/waiting/key_waits.h"

#include <gtest/gtest.h>

#include <vector>

namespace kindred {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;

class WaitQueueTest : public ::testing::Test {
 protected:
  static core::WaitQueue::Waiter client(uint64_t since) {
    return {since, since % 3 + 1, 100 + since};
  }

  /// Reports that the key has `elements` elements. Returns the arrival numbers of the woken
  /// clients.
  std::vector<uint64_t> wake(size_t elements, core::WaitQueue& queue) {
    std::vector<Stamp> living;
    for (Stamp stamp = 1; stamp <= elements; ++stamp) {
      living.push_back(stamp);
    }
    std::vector<uint64_t> woken;
    for (const core::WaitQueue::Waiter& waiter : queue.wake(living, writes_, now_us_)) {
      woken.push_back(waiter.since);
    }
    return woken;
  }
  std::vector<uint64_t> wake(size_t elements) { return wake(elements, queue_); }
  bool add_or_renew(uint64_t since) {
    return queue_.add_or_renew(client(since), 0, writes_, now_us_);
  }

  using Woken = std::vector<uint64_t>;
  core::WaitQueue queue_{true};
  uint64_t writes_ = 0;
  uint64_t now_us_ = 10 * kSecondUs;
};

TEST_F(WaitQueueTest, WakesOneClientPerElementInArrivalOrder) {
  EXPECT_TRUE(add_or_renew(5));
  EXPECT_TRUE(add_or_renew(3));
  EXPECT_TRUE(add_or_renew(4));
  EXPECT_EQ(wake(0), Woken{});
  EXPECT_EQ(wake(2), (Woken{3, 4}));
  EXPECT_EQ(wake(2), Woken{}) << "both elements are somebody's";
  EXPECT_EQ(wake(3), Woken{5});
}

TEST_F(WaitQueueTest, ServingAClientWakesTheNext) {
  for (const uint64_t since : {1, 2, 3}) {
    EXPECT_TRUE(add_or_renew(since));
  }
  EXPECT_EQ(wake(1), Woken{1});
  EXPECT_TRUE(queue_.end(client(1)));
  EXPECT_EQ(wake(0), Woken{}) << "it took the element";
  ++writes_;
  EXPECT_EQ(wake(1), Woken{2});
  EXPECT_FALSE(queue_.end(client(3))) << "who leaves unwoken leaves nothing behind";
}

TEST_F(WaitQueueTest, AnUnservedClientKeepsItsPosition) {
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_TRUE(add_or_renew(2));
  EXPECT_EQ(wake(1), Woken{1});
  ++writes_;
  EXPECT_TRUE(add_or_renew(1)) << "something came meanwhile";
  EXPECT_EQ(wake(1), Woken{1});
}

TEST_F(WaitQueueTest, AMissingElementWakesNoOtherClient) {
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_EQ(wake(1), Woken{1});
  EXPECT_FALSE(add_or_renew(1));
  EXPECT_FALSE(add_or_renew(2));
  EXPECT_EQ(wake(1), Woken{}) << "the copy shows an element that is gone elsewhere";
  ++writes_;
  EXPECT_EQ(wake(1), Woken{1});
}

TEST_F(WaitQueueTest, KeysAreRecheckedPeriodically) {
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_EQ(wake(1), Woken{1});
  EXPECT_FALSE(add_or_renew(1));
  now_us_ += kSecondUs / 2;
  EXPECT_FALSE(add_or_renew(1));
  now_us_ += kSecondUs;
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_EQ(wake(1), Woken{1});
}

TEST_F(WaitQueueTest, AnUnresponsiveClientIsSkipped) {
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_TRUE(add_or_renew(2));
  EXPECT_EQ(wake(1), Woken{1});
  EXPECT_EQ(queue_.drop_woken_until(now_us_ - 1), 0U);
  EXPECT_EQ(queue_.drop_woken_until(now_us_), 1U);
  EXPECT_EQ(wake(1), Woken{2});
  ++writes_;
  EXPECT_TRUE(add_or_renew(1)) << "it was only slow";
  EXPECT_EQ(wake(2), Woken{1});
}

TEST_F(WaitQueueTest, NewEntriesWakeAllReaders) {
  core::WaitQueue readers(false);
  EXPECT_TRUE(readers.add_or_renew(client(1), 1, writes_, now_us_));
  EXPECT_TRUE(readers.add_or_renew(client(2), 2, writes_, now_us_));
  EXPECT_TRUE(readers.add_or_renew(client(3), 1, writes_, now_us_));
  EXPECT_EQ(wake(1, readers), Woken{});
  EXPECT_EQ(wake(2, readers), (Woken{1, 3}));
  EXPECT_EQ(wake(3, readers), Woken{2});
}

TEST_F(WaitQueueTest, ClientsOfLostNodesAreDropped) {
  for (const uint64_t since : {1, 2, 3, 4}) {
    EXPECT_TRUE(add_or_renew(since));
  }
  EXPECT_EQ(wake(1), Woken{1});
  // This also drops the fourth client.
  EXPECT_TRUE(queue_.drop_node(client(1).node)) << "who was woken is gone";
  EXPECT_EQ(queue_.size(), 2U);
  now_us_ += kSecondUs;
  EXPECT_TRUE(add_or_renew(2));
  now_us_ += core::WaitQueue::kRenewalTimeoutUs - kSecondUs;
  queue_.drop_unresponsive(now_us_);
  EXPECT_EQ(wake(5), Woken{2});
}

}  // namespace
}  // namespace kindred
