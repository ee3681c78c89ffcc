// Tests the components of Session and SessionHub in isolation.
#include <gtest/gtest.h>

#include "server/routing/key_layout.h"
#include "server/session/authentication.h"
#include "server/session/blocked_clients.h"
#include "server/session/command_metrics.h"
#include "server/session/last_write.h"
#include "server/session/procedure_messages.h"
#include "server/session/pubsub.h"
#include "server/session/reply_queue.h"
#include "server/session/request_reader.h"

namespace kindred::components_test {

TEST(RequestReaderTest, QueuesInputWhileStalled) {
  const RequestLimits limits{};
  const KeyLayout layout;
  RequestReader reader(limits);
  const std::string_view input = "*1\r\n$4\r\nPING\r\n";
  std::ranges::copy(input, reader.writable(input.size(), true).begin());
  reader.commit(input.size(), true);
  EXPECT_EQ(reader.waiting_bytes(), input.size());
  ASSERT_TRUE(reader.take_waiting_input());
  reader.parse(layout, 0, false);
  ASSERT_EQ(reader.batch().size(), 1U);
  EXPECT_EQ(reader.args_of(reader.current())[0], "PING");
}

TEST(ReplyQueueTest, SendsRepliesInCommandOrder) {
  ReplyQueue replies;
  const uint32_t first = replies.slots().push();
  const uint32_t second = replies.slots().push();
  replies.open(second).simple_string("b");
  replies.close(second, false);
  EXPECT_EQ(replies.pending_bytes(), 0U);
  replies.open(first).simple_string("a");
  replies.close(first, false);
  replies.flush_first();
  replies.flush_first();
  EXPECT_EQ(replies.output(), "+a\r\n+b\r\n");
}

TEST(AuthenticationTest, CountsWrongPasswordsUpToTheLimit) {
  Authentication auth;
  for (uint32_t i = 1; i < 20; ++i) {
    EXPECT_EQ(auth.note_wrong_password(), std::min(i, Authentication::kWrongPasswordsMax));
  }
  EXPECT_TRUE(auth.is_login_delayed());
}

TEST(LastWriteTest, IgnoresAnEarlierCommandThatFinishesLater) {
  LastWrite last;
  const uint64_t earlier = last.next_order();
  last.note_finished(last.next_order(), {0, "later"}, Dot{});
  last.note_finished(earlier, {0, "earlier"}, Dot{});
  EXPECT_EQ(last.key(), "later");
}

TEST(PubSubDeliveryTest, ReachesChannelSubscribersBeforePatternSubscribers) {
  std::atomic<uint32_t> monitors{0};
  std::vector<uint32_t> reached;
  PubSub pubsub(monitors, [&](SessionId id, const PubSub::Write&) { reached.push_back(id.index); });
  pubsub.channels().add(SubscriptionKind::kPattern, "n*", {1, 0});
  pubsub.channels().add(SubscriptionKind::kChannel, "news", {2, 0});
  EXPECT_EQ(pubsub.publish({false, "news", "hello"}), 2U);
  EXPECT_EQ(reached, (std::vector<uint32_t>{2, 1}));
}

TEST(BlockedClientsTest, FiresOnlyTimersThatAreDue) {
  std::vector<uint32_t> fired;
  BlockedClients blocked([&](SessionId id, const BlockedClients::Event&) {
    fired.push_back(id.index);
    return true;
  });
  blocked.set_timer({1, 0}, 10);
  blocked.set_timer({2, 0}, 20);
  blocked.set_timer({1, 0}, 30);
  blocked.fire_timers(25);
  EXPECT_EQ(fired, std::vector<uint32_t>{2});
  blocked.set_timer({1, 0}, 0);
  EXPECT_EQ(blocked.size(), 1U);
}

TEST(CommandMetricsTest, DividesTheTimeOfABatchEvenly) {
  CommandMetrics metrics;
  metrics.count_call(CommandId::kGet);
  metrics.count_call(CommandId::kSet);
  metrics.distribute_time(100);
  EXPECT_EQ(metrics.stats().of(CommandId::kGet).nanoseconds, 50U);
}

}  // namespace kindred::components_test
