#include "replication/core/waiting/key_waits.h"

#include <gtest/gtest.h>

#include <vector>

namespace kindred {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;

class WaitQueueTest : public ::testing::Test {
 protected:
  using Woken = std::vector<MessageId>;

  static core::WaitQueue::Waiter client(MessageId id) { return {id, id}; }
  Woken wake(Stamp newest) {
    Woken woken;
    for (const core::WaitQueue::Waiter& waiter : queue_.wake(newest, writes_, now_us_)) {
      woken.push_back(waiter.id);
    }
    return woken;
  }
  bool add_or_renew(MessageId id, Stamp seen = 0) {
    return queue_.add_or_renew(client(id), seen, writes_, now_us_);
  }

  core::WaitQueue queue_;
  uint64_t writes_ = 0;
  uint64_t now_us_ = 10 * kSecondUs;
};

TEST_F(WaitQueueTest, NewEntriesWakeAllReaders) {
  EXPECT_TRUE(add_or_renew(1, 1));
  EXPECT_TRUE(add_or_renew(2, 2));
  EXPECT_TRUE(add_or_renew(3, 1));
  EXPECT_EQ(wake(1), Woken{});
  EXPECT_EQ(wake(2), (Woken{1, 3}));
  EXPECT_EQ(wake(3), Woken{2});
}

TEST_F(WaitQueueTest, AMissingEntryWakesNoOtherClient) {
  EXPECT_TRUE(add_or_renew(1));
  EXPECT_EQ(wake(1), Woken{1});
  EXPECT_FALSE(add_or_renew(1));
  EXPECT_FALSE(add_or_renew(2));
  EXPECT_EQ(wake(1), Woken{}) << "the copy shows an entry that is gone elsewhere";
  ++writes_;
  EXPECT_EQ(wake(1), (Woken{1, 2}));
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

TEST_F(WaitQueueTest, ClientsOfLostNodesAreDropped) {
  for (const MessageId id : {1, 2, 3}) {
    EXPECT_TRUE(add_or_renew(id, id - 1));
  }
  EXPECT_EQ(wake(1), Woken{1});
  queue_.drop_node(client(3).node);
  EXPECT_EQ(queue_.size(), 2U);
  now_us_ += kSecondUs;
  EXPECT_TRUE(add_or_renew(2));
  now_us_ += core::WaitQueue::kRenewalTimeoutUs - kSecondUs;
  queue_.drop_unresponsive(now_us_);
  EXPECT_EQ(queue_.size(), 1U);
  EXPECT_EQ(wake(5), Woken{2});
}

}  // namespace
}  // namespace kindred
