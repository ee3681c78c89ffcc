// Tests the components of Session and SessionHub in isolation.
#include <gtest/gtest.h>

#include "protocol/record/key_codec.h"
#include "replication/colocation/key_layout.h"
#include "server/session/connection/client_state.h"
#include "server/session/connection/reply_queue.h"
#include "server/session/connection/request_reader.h"
#include "server/session/connection/write_history.h"
#include "server/session/diagnostics/stats.h"
#include "server/session/procedures/procedure_messages.h"

namespace kindred::components_test {

using namespace session;

TEST(RequestReaderTest, QueuesInputWhileStalled) {
  const resp::RequestLimits limits{};
  const colocation::KeyLayout layout(record::kKeyCodec);
  RequestReader reader(limits);
  const std::string_view input = "*1\r\n$4\r\nPING\r\n";
  std::ranges::copy(input, reader.writable(input.size(), true).begin());
  reader.commit(input.size(), true);
  EXPECT_EQ(reader.waiting_bytes(), input.size());
  ASSERT_TRUE(reader.take_waiting_input());
  reader.parse(layout, 0, false, {});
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

TEST(ReplyQueueTest, AbortsOnASecondReplyOrASkippedOne) {
  ReplyQueue replies;
  replies.reserve(nullptr, false);
  const uint32_t second = replies.reserve(nullptr, false);
  replies.open(second).ok();
  replies.close(second, false);
  EXPECT_DEATH(replies.open(second), "exactly one reply");
  EXPECT_DEATH(replies.flush_first(), "request order");
}

TEST(LifecycleTest, KeepsTheFirstCloseReason) {
  Lifecycle lifecycle;
  EXPECT_TRUE(lifecycle.start_close("first"));
  EXPECT_FALSE(lifecycle.start_close("second"));
  EXPECT_EQ(lifecycle.close_reason(), "first");
}

TEST(AuthenticationTest, CountsWrongPasswordsUpToTheLimit) {
  Authentication auth;
  for (uint32_t i = 1; i < 20; ++i) {
    EXPECT_EQ(auth.note_wrong_password(), std::min(i, Authentication::kWrongPasswordsMax));
  }
  EXPECT_TRUE(auth.is_login_delayed());
}

TEST(WriteHistoryTest, MatchesOutcomesToEarlierWritesAndStaysBounded) {
  WriteHistory history;
  const auto token = [](uint32_t part) { return TokenParts{{}, 0, part}; };
  const auto written = [](Stamp stamp) {
    Outcome outcome;
    outcome.dot = {stamp, 1};
    return outcome;
  };
  Operation write;
  write.key.key = "k";
  for (uint32_t part = 0; part <= WriteHistory::kFirstWritesMax; ++part) {
    history.note_submitted(write, /*group=*/0, token(part));
  }
  history.note_outcome(token(2), written(20));
  history.note_outcome(token(1), written(10));
  history.note_outcome(token(2), Outcome());  // A read has reused the token.
  ASSERT_EQ(history.writes().size(), WriteHistory::kFirstWritesMax);
  EXPECT_EQ(history.watermarks().size(), 1U);
  EXPECT_EQ(history.writes()[0].dot.stamp, 10U);
  EXPECT_EQ(history.writes()[1].dot.stamp, 20U);
  EXPECT_FALSE(history.has_sloppy_writes());
  Outcome sloppy = written(5);
  sloppy.strict = false;
  history.note_outcome(token(0), sloppy);
  EXPECT_TRUE(history.has_sloppy_writes());
}

TEST(CommandMetricsTest, DividesTheTimeOfABatchEvenly) {
  CommandMetrics metrics;
  metrics.count_call(commands::CommandId::kGet);
  metrics.count_call(commands::CommandId::kSet);
  metrics.distribute_time(100);
  EXPECT_EQ(metrics.stats().of(commands::CommandId::kGet).nanoseconds, 50U);
}

}  // namespace kindred::components_test
