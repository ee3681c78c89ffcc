#include <gmock/gmock.h>

#include "server/session/service/token.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// How commands of a connection overlap, wait, and are answered in order.

namespace kindred {

using namespace session;

namespace {

using testing::HasSubstr;
using testing::IsEmpty;

class PipeliningTest : public testing::Test {
 protected:
  ScriptedService& service() { return worker_.service(); }
  size_t asked() { return service().asked().size(); }
  void resume() { worker_.hub().resume(); }
  /// Each partition is a log group here, so a strict pipeline would become a transaction.
  void relax_order() { worker_.settings().strict_pipeline_order = false; }

  Worker<ScriptedService> worker_;
  Session& session_ = worker_.connect();
};

TEST(TokenTest, PartsRoundTripAndTheTopByteIsFree) {
  const TokenParts parts{{kSessionsMax - 1, 0xffff}, kSlotsMax - 1, kPartsMax - 1};
  const ClientToken token = parts.pack();
  EXPECT_EQ(token >> 56, 0U);
  const TokenParts back = TokenParts::unpack(token);
  EXPECT_EQ(back.session, parts.session);
  EXPECT_EQ(back.slot, parts.slot);
  EXPECT_EQ(back.part, parts.part);
}

TEST_F(PipeliningTest, RepliesLeaveInTheOrderOfCommands) {
  receive(session_, line("GET a") + line("SET b 2") + line("GET c") + line("PING"));
  ASSERT_EQ(asked(), 3U);
  EXPECT_EQ(service().asked()[1].value, "2");
  service().answer_value(2, "third");
  service().answer(1);
  EXPECT_EQ(sent(session_), "");
  service().answer_value(0, "first");
  EXPECT_EQ(sent(session_), "$5\r\nfirst\r\n+OK\r\n$5\r\nthird\r\n+PONG\r\n");
  EXPECT_EQ(session_.replies().in_flight(), 0U);
}

TEST_F(PipeliningTest, LargeRepliesStayOrderedUnderPartialWrites) {
  const std::string values[] = {std::string(100'000, 'a'), std::string(kLargeValueBytes, 'b'), "c",
                                std::string(kLargeValueBytes + 1, 'd')};
  receive(session_, line("MGET a b c d") + line("PING"));
  ASSERT_EQ(asked(), 4U);
  std::string wanted = "*4\r\n";
  for (size_t i = 0; i < std::size(values); ++i) {
    service().answer_value(i, values[i]);
    wanted.append("$").append(std::to_string(values[i].size())).append("\r\n");
    wanted.append(values[i]).append("\r\n");
  }
  ASSERT_EQ(asked(), 8U) << "The keys are read again, without their values.";
  for (size_t i = 4; i < 8; ++i) {
    service().answer_value(i, "");
  }
  resume();
  wanted += "+PONG\r\n";
  EXPECT_GT(session_.memory_bytes(), wanted.size());
  std::string taken;
  while (!session_.output().empty()) {
    ASSERT_EQ(session_.replies().pending_bytes(), wanted.size() - taken.size());
    const std::string_view piece = session_.output().substr(0, 70'001);
    taken += piece;
    session_.consumed(piece.size());
  }
  EXPECT_TRUE(taken == wanted);
  EXPECT_LT(session_.memory_bytes(), kLargeValueBytes);
}

TEST_F(PipeliningTest, OperationsOfAllSessionsTogetherAreBounded) {
  worker_.settings().operations_max = 2;
  Session& other = worker_.connect();
  Session& third = worker_.connect();
  receive(session_, line("GET a") + line("GET b") + line("GET c"));
  receive(other, line("PING") + line("GET d"));
  receive(third, line("GET e"));
  ASSERT_EQ(asked(), 2U);
  EXPECT_EQ(sent(other), "+PONG\r\n");  // PING submits no operation.
  EXPECT_FALSE(other.wants_read());
  service().answer_value(0, "a");
  service().answer_value(1, "b");
  resume();
  EXPECT_EQ(asked(), 4U);
  service().answer_value(2, "2");
  service().answer_value(3, "3");
  resume();
  ASSERT_EQ(asked(), 5U);
  service().answer_value(4, "4");
  resume();
  EXPECT_EQ(sent(session_).size() + sent(other).size() + sent(third).size(),
            5 * std::string_view("$1\r\na\r\n").size());
  EXPECT_TRUE(session_.wants_read() && other.wants_read() && third.wants_read());
}

TEST_F(PipeliningTest, LocalCommandsDoNotQueueBehindThoseThatCrossTheWan) {
  worker_.settings().operations_max = 2;
  worker_.settings().quorum_scope = QuorumScope::kLocal;
  service().add_remote_member();
  receive(session_, line("GET a") + line("INCR b") + line("INCR c"));
  ASSERT_EQ(asked(), 2U);
  receive(worker_.connect(), line("GET d") + line("GET e") + line("GET f"));
  ASSERT_EQ(asked(), 4U);
  service().answer_value(2, "d");
  resume();
  ASSERT_EQ(asked(), 5U);
  EXPECT_EQ(service().asked()[4].key, "f");
  service().answer_value(0, "a");
  resume();
  ASSERT_EQ(asked(), 6U);
  EXPECT_EQ(service().asked()[5].key, "c");
}

TEST_F(PipeliningTest, CapacityGoesToTheLongestWaiter) {
  worker_.settings().operations_max = 1;
  Session& waiting = worker_.connect();
  receive(session_, line("GET first"));
  receive(waiting, line("GET second"));
  service().answer(0);
  receive(session_, line("GET third"));  // This arrives in the same loop iteration.
  resume();
  ASSERT_EQ(asked(), 2U);
  EXPECT_EQ(service().asked()[1].key, "second");
  service().answer(1);
  resume();
  ASSERT_EQ(asked(), 3U);
}

TEST_F(PipeliningTest, AClosedWaiterBlocksNoOtherSession) {
  worker_.settings().operations_max = 1;
  Session& other = worker_.connect();
  Session& third = worker_.connect();
  receive(session_, line("GET a"));
  receive(other, line("GET b"));
  receive(third, line("GET c"));
  worker_.hub().close(other.id());
  service().answer_value(0, "a");
  resume();
  ASSERT_EQ(asked(), 2U);
  EXPECT_EQ(service().asked()[1].key, "c");
}

TEST_F(PipeliningTest, LargeCommandsWaitForTheBytesInFlight) {
  worker_.settings().running_bytes_max = 10'000;
  const std::string set = line("SET k " + std::string(5000, 'v'));
  Session& first = worker_.connect();
  Session& leaving = worker_.connect();
  for (Session* sender : {&first, &worker_.connect(), &leaving, &session_}) {
    receive(*sender, set);
  }
  EXPECT_EQ(asked(), 2U);
  EXPECT_FALSE(session_.wants_read());
  receive(worker_.connect(), line("SET small v"));
  EXPECT_EQ(asked(), 3U);
  worker_.hub().close(leaving.id());
  worker_.hub().close(first.id());
  resume();
  ASSERT_EQ(asked(), 4U);
  service().answer(3);
  EXPECT_EQ(sent(session_), "+OK\r\n");

  service().answer(0);  // The closed session must not return its credit a second time.
  receive(worker_.connect(), set);
  receive(worker_.connect(), set);
  EXPECT_EQ(asked(), 5U);
}

TEST_F(PipeliningTest, AWaiterWhoseNeedChangesIsContinued) {
  worker_.settings().operations_max = 1;
  receive(session_, line("SET a 1") + line("SET b 2"));
  worker_.hub().pause(100, /*only_writes=*/true);
  service().answer(0);
  resume();
  EXPECT_EQ(asked(), 1U);
  receive(worker_.connect(), line("GET c"));
  ASSERT_EQ(asked(), 2U) << "a paused session does not keep its place";
  worker_.hub().end_pause();
  resume();
  service().answer(1);
  resume();
  ASSERT_EQ(asked(), 3U);
  EXPECT_EQ(service().asked()[2].key, "b");
}

TEST_F(PipeliningTest, ACommandThatWaitsCountsOnceForTheRateLimit) {
  worker_.set_user("default", "ratelimit:2");
  worker_.settings().operations_max = 1;
  receive(session_, line("SET a 1") + line("SET b 2"));
  ASSERT_EQ(asked(), 1U);
  service().answer(0);
  resume();
  ASSERT_EQ(asked(), 2U);
  service().answer(1);
  EXPECT_EQ(sent(session_), "+OK\r\n+OK\r\n");
  EXPECT_THAT(say(session_, "SET c 3"), HasSubstr("over its limit of 2 requests"));
}

TEST_F(PipeliningTest, OnlyTheTimersOfBlockedClientsThatAreDueFire) {
  Session& later = worker_.connect();
  receive(later, line("BLPOP a 0.5"));
  receive(session_, line("BLPOP b 0.1"));
  for (Session* parked : {&later, &session_}) {
    EXPECT_FALSE(parked->is_waiting());
    parked->notify_waiter(
        [](session::Waiter& waiter, session::Call& call) { waiter.woken(call, 0); });
  }
  ASSERT_TRUE(later.is_waiting() && session_.is_waiting());
  EXPECT_EQ(worker_.hub().next_timer_ms(), service().mono_ms() + 100);
  service().pass_ms(100);
  worker_.hub().fire_timers();
  EXPECT_EQ(sent(session_), "") << "the leader has not confirmed that nothing was popped";
  service().serve(1);
  EXPECT_EQ(sent(session_), "*-1\r\n");
  EXPECT_FALSE(session_.is_waiting());
  EXPECT_TRUE(later.is_waiting());
}

TEST_F(PipeliningTest, AnyOrderOfAnswersGivesTheSameReplies) {
  relax_order();
  std::vector<size_t> order = {0, 1, 2, 3, 4};
  size_t base = 0;
  do {
    receive(session_,
            line("GET a") + line("GET b") + line("GET c") + line("GET d") + line("GET e"));
    for (const size_t index : order) {
      service().answer_value(base + index, std::string(1, static_cast<char>('0' + index)));
    }
    EXPECT_EQ(sent(session_), "$1\r\n0\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n4\r\n");
    base += order.size();
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST_F(PipeliningTest, AllKindsOfCommandsOnAKeyAreSubmittedWithoutWaiting) {
  receive(session_, line("INCR n") + line("GET n") + line("SET n 1") + line("INCR n"));
  EXPECT_EQ(asked(), 4U);
  EXPECT_TRUE(session_.wants_read());
}

TEST_F(PipeliningTest, CommandsOnManyKeysTakeAnswersInAnyOrder) {
  receive(session_, line("SET b 1") + line("EXISTS a b c"));
  service().answer(0);
  resume();
  ASSERT_EQ(asked(), 4U);
  service().answer_value(3, "found");
  service().answer_value(1, "found");
  service().answer(2);
  ASSERT_EQ(asked(), 7U);
  service().answer(5);
  service().answer_value(6, "");
  service().answer_value(4, "");
  EXPECT_EQ(sent(session_), "+OK\r\n:2\r\n");
}

TEST_F(PipeliningTest, KeysThatChangeBetweenTheRoundsOfAReadAreLocked) {
  receive(session_, line("MGET a b"));
  ASSERT_EQ(asked(), 2U);
  service().answer(0);
  service().answer_value(1, "new");
  ASSERT_EQ(asked(), 4U);
  service().answer_value(2, "");
  service().answer_value(3, "");
  EXPECT_EQ(sent(session_), "");
  ASSERT_EQ(asked(), 5U);
  EXPECT_EQ(service().asked()[4].operation.modification, Modification::kProcedure);
}

TEST_F(PipeliningTest, AFailedWriteStopsTheQueuedCommandsButNoLaterOnes) {
  receive(session_, line("SET a 1") + line("PUBLISH news 1") + line("SET b 1"));
  ASSERT_EQ(asked(), 1U);
  service().answer(0, failure(OutcomeCode::kNoQuorumWrite, 2, 1));
  resume();
  EXPECT_THAT(sent(session_),
              testing::MatchesRegex("-NOQUORUM [^\r]+\r\n(-NOREPLICAS [^\r]+\r\n){2}"));
  EXPECT_THAT(service().spread_messages(), IsEmpty());
  receive(session_, line("SET b 2"));
  ASSERT_EQ(asked(), 2U);
  EXPECT_FALSE(service().asked()[1].operation.pipeline.status->has_failed());
}

TEST_F(PipeliningTest, GlobalCommandsWaitForEarlierOnes) {
  receive(session_, line("SET a 1") + line("DBSIZE") + line("GET a"));
  EXPECT_EQ(asked(), 1U);
  EXPECT_THAT(service().other_tokens(), IsEmpty());
  service().answer(0);
  resume();
  ASSERT_EQ(service().other_tokens().size(), 1U);
  EXPECT_EQ(asked(), 1U) << "a write behind it would be counted";
  worker_.hub().number_done(service().other_tokens()[0], 7);
  resume();
  service().answer(1);
  EXPECT_EQ(sent(session_), "+OK\r\n:7\r\n$-1\r\n");
}

TEST_F(PipeliningTest, GlobalWritesBlockLaterCommands) {
  receive(session_, line("FLUSHALL") + line("SET a 1"));
  EXPECT_EQ(asked(), 0U) << "the flush would take what is written beside it";
  worker_.hub().status_done(service().other_tokens().at(0), {});
  resume();
  ASSERT_EQ(asked(), 1U);
  service().answer(0);
  EXPECT_EQ(sent(session_), "+OK\r\n+OK\r\n");
}

TEST_F(PipeliningTest, ManyKeysGoInRoundsAndHoldTheirArguments) {
  const size_t keys = kPartsMax * 2 + 10;
  std::vector<std::string> args = {"MGET"};
  for (size_t i = 0; i < keys; ++i) {
    args.push_back("key:" + std::to_string(i));
  }
  receive(session_, request(args));
  EXPECT_EQ(asked(), 16U) << "the size of the values is not known yet";
  EXPECT_FALSE(session_.wants_read()) << "the arguments lie in the receive buffer";
  for (size_t answered = 0; answered < keys; ++answered) {
    if (answered != 0 && answered % kPartsMax == 0) {
      ASSERT_EQ(asked(), answered) << "other clients are served between the rounds";
      session_.hub().begin_iteration();
    }
    if (answered == 1) {
      EXPECT_EQ(asked() - answered, 128U) << "the values in flight are bounded";
    }
    ASSERT_LT(answered, asked());
    service().answer_value(answered, std::to_string(answered));
  }
  for (size_t checked = 0; checked < keys; ++checked) {
    if (checked != 0 && checked % kPartsMax == 0) {
      session_.hub().begin_iteration();
    }
    ASSERT_LT(keys + checked, asked());
    service().answer_value(keys + checked, "");
  }
  resume();
  EXPECT_TRUE(session_.wants_read());
  const resp::Reply reply = parsed(sent(session_));
  ASSERT_EQ(reply.elements.size(), keys);
  EXPECT_EQ(reply.elements[keys - 1].text, std::to_string(keys - 1));
}

TEST_F(PipeliningTest, ALargeValueReducesTheReadsInFlightForTheRestOfTheCommand) {
  std::vector<std::string> args = {"MGET"};
  for (int i = 0; i < 200; ++i) {
    args.push_back("key:" + std::to_string(i));
  }
  receive(session_, request(args));
  service().answer_value(0, std::string(size_t{3} << 20, 'v'));
  size_t answered = 1;
  for (; answered < 50; ++answered) {
    ASSERT_LT(answered, asked());
    service().answer_value(answered, "small");
  }
  EXPECT_EQ(asked() - answered, 5U) << "16 MB hold five values as large as the first";
}

TEST_F(PipeliningTest, RequestsInFlightAreBounded) {
  worker_.settings().in_flight_max = 8;
  std::string pipeline;
  for (int i = 0; i < 20; ++i) {
    pipeline += line("GET key:" + std::to_string(i));
  }
  receive(session_, pipeline);
  EXPECT_EQ(asked(), 8U);
  EXPECT_FALSE(session_.wants_read());
  for (size_t i = 0; i < 20; ++i) {
    ASSERT_LT(i, asked());
    service().answer_value(i, "v");
    resume();
  }
  EXPECT_TRUE(session_.wants_read());
  EXPECT_EQ(sent(session_).size(), 20 * std::string_view("$1\r\nv\r\n").size());
}

TEST_F(PipeliningTest, UnreadOutputPausesExecution) {
  worker_.settings().output_backlog_bytes = 1000;
  const std::string value(600, 'x');
  receive(session_, line("GET a"));
  service().answer_value(0, value);
  std::string pipeline;
  for (int i = 0; i < 10; ++i) {
    pipeline += line("GET a");
  }
  receive(session_, pipeline);
  EXPECT_LE(asked(), 2U) << "no more is asked than the backlog has room for";
  EXPECT_FALSE(session_.wants_read());
  for (size_t answered = 1; answered < 11; ++answered) {
    ASSERT_LT(answered, asked());
    service().answer_value(answered, value);
    sent(session_);
    resume();
  }
  EXPECT_TRUE(session_.wants_read());
}

/// Feeds the session as much input as it accepts, and leaves the rest in `pipeline`.
void feed(Session& session, std::string* pipeline) {
  while (!pipeline->empty() && session.wants_read()) {
    const std::span<char> room = session.writable(64);
    const size_t size = std::min(room.size(), pipeline->size());
    std::memcpy(room.data(), pipeline->data(), size);
    session.commit(size);
    pipeline->erase(0, size);
    session.process();
  }
}

std::string pipeline_of(size_t count, const std::string& request) {
  std::string pipeline;
  for (size_t i = 0; i < count; ++i) {
    pipeline += line(request.substr(0, 4) + std::to_string(i) + request.substr(4));
  }
  return pipeline;
}

TEST_F(PipeliningTest, LargeRepliesReduceConcurrency) {
  relax_order();
  std::string pipeline = pipeline_of(100, "GET ");
  feed(session_, &pipeline);
  EXPECT_EQ(asked(), worker_.settings().long_replies_first);
  const std::string large(2'000'000, 'x');
  size_t answered = 0;
  while (answered < asked()) {
    service().answer_value(answered++, large);
    resume();
  }
  EXPECT_EQ(answered, worker_.settings().long_replies_first) << "nothing was taken yet";
  sent(session_);
  resume();
  EXPECT_EQ(asked(), answered + 1);
  for (; answered < asked(); ++answered) {
    service().answer_value(answered, "small");
    sent(session_);
    resume();
    feed(session_, &pipeline);
  }
  EXPECT_EQ(answered, 100U);
  EXPECT_TRUE(session_.wants_read());
}

TEST_F(PipeliningTest, SmallRepliesRaiseConcurrency) {
  relax_order();
  std::string pipeline = pipeline_of(300, "GET ");
  feed(session_, &pipeline);
  for (size_t answered = 0; answered < 150; ++answered) {
    service().answer_value(answered, "v");
    resume();
    feed(session_, &pipeline);
  }
  EXPECT_EQ(asked(), 150U + worker_.settings().long_replies_max);
  Session& writer = worker_.connect();
  std::string writes = pipeline_of(300, "SET  v");
  feed(writer, &writes);
  EXPECT_EQ(asked(), 450U + worker_.settings().long_replies_max) << "of writes they are short";
}

TEST_F(PipeliningTest, AClientAboveTheSoftLimitIsDisconnectedWhenItsTimeIsOver) {
  worker_.settings().output_limit = {0, 100, 2};
  uint64_t now_ms = 1'000'000;
  service().set_now_ms(now_ms);
  receive(session_, line("GET a"));
  service().answer_value(0, std::string(200, 'x'));
  EXPECT_EQ(worker_.hub().next_timer_ms(), now_ms + 1000);
  service().set_now_ms(now_ms + 2000);
  worker_.hub().fire_timers();
  EXPECT_FALSE(session_.lifecycle().killed());
  service().set_now_ms(now_ms + 2001);
  EXPECT_FALSE(session_.run_maintenance());
  EXPECT_TRUE(session_.lifecycle().killed());
  service().set_now_ms(now_ms + 3000);
  worker_.hub().fire_timers();
  EXPECT_EQ(worker_.hub().next_timer_ms(), kNever);
}

TEST_F(PipeliningTest, TheSoftLimitsTimeBeginsAgainOnceTheOutputWasTaken) {
  worker_.settings().output_limit = {0, 100, 2};
  service().set_now_ms(1'000'000);
  receive(session_, line("GET a"));
  service().answer_value(0, std::string(200, 'x'));
  sent(session_);
  service().set_now_ms(1'010'000);
  worker_.hub().fire_timers();
  EXPECT_EQ(worker_.hub().next_timer_ms(), kNever);
  receive(session_, line("GET a"));
  service().answer_value(1, std::string(200, 'x'));
  session_.run_maintenance();
  EXPECT_FALSE(session_.lifecycle().killed());
}

TEST_F(PipeliningTest, AClientThatReadsNothingIsDisconnectedAtTheOutputLimit) {
  worker_.settings().output_limit.hard_bytes = 100;
  receive(session_, line("GET a"));
  service().answer_value(0, std::string(200, 'x'));
  EXPECT_TRUE(session_.wants_close());
  EXPECT_TRUE(session_.lifecycle().killed());
  EXPECT_EQ(session_.output(), "");
  EXPECT_THAT(std::string(session_.lifecycle().close_reason()),
              HasSubstr("client-output-buffer-limit"));
}

TEST_F(PipeliningTest, AnswersToAClosedSessionAreDropped) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;  // A strict EXISTS would run alone.
  receive(session_, line("GET a") + line("GET b") + line("EXISTS c d"));
  const SessionId old_id = session_.id();
  worker_.hub().close(old_id);
  EXPECT_EQ(worker_.hub().sessions().find(old_id), nullptr);
  worker_.hub().sessions().for_each([](Session&) { ADD_FAILURE() << "A session is still open."; });
  Session& other = worker_.connect();
  EXPECT_NE(other.id().index, old_id.index) << "the place is taken until all is answered";
  for (size_t i = 0; i < 4; ++i) {
    service().answer_value(i, "late");
  }
  EXPECT_EQ(other.output(), "");
  Session& third = worker_.connect();
  EXPECT_EQ(third.id().index, old_id.index);
  EXPECT_NE(third.id().generation, old_id.generation);
  EXPECT_EQ(worker_.hub().sessions().find(old_id), nullptr);
}

TEST_F(PipeliningTest, AClosedSessionKeepsNoSubscription) {
  receive(session_, line("GET a"));  // The request keeps the session in the table.
  session_.subscriber().subscribe(SubscriptionKind::kChannel, "before");
  session_.subscriber().start_monitoring();
  worker_.hub().close(session_.id());
  session_.subscriber().subscribe(SubscriptionKind::kChannel, "after");
  EXPECT_THAT(worker_.hub().pubsub().listeners(SubscriptionKind::kChannel), IsEmpty());
  EXPECT_FALSE(worker_.hub().pubsub().is_monitored());
}

TEST_F(PipeliningTest, AMessageReachesAChannelBeforeAPattern) {
  talk(session_, line("PSUBSCRIBE n*") + line("SUBSCRIBE news"));
  EXPECT_EQ(worker_.hub().pubsub().publish({false, "news", "hello"}), 2U);
  EXPECT_THAT(sent(session_), testing::StartsWith("*3\r\n$7\r\nmessage"));
}

TEST_F(PipeliningTest, ChangedSessionsAreReportedOnce) {
  std::vector<SessionId> changed;
  worker_.hub().sessions().take_changed(&changed);
  receive(session_, line("PING") + line("GET a"));
  worker_.hub().sessions().take_changed(&changed);
  EXPECT_THAT(changed, testing::ElementsAre(session_.id()));
  worker_.hub().sessions().take_changed(&changed);
  EXPECT_THAT(changed, IsEmpty());
  service().answer_value(0, "v");
  worker_.hub().sessions().take_changed(&changed);
  EXPECT_THAT(changed, testing::ElementsAre(session_.id()));
}

TEST_F(PipeliningTest, KeysOfAPipelineArePrefetched) {
  receive(session_, line("GET a"));
  EXPECT_EQ(service().prefetches(), 0U);
  receive(session_, line("GET a") + line("SET b 1") + line("PING") + line("MGET c d"));
  EXPECT_EQ(service().prefetches(), 3U);
}

TEST_F(PipeliningTest, PreparsedCommandsRunOnceAndKeepErrors) {
  const std::string bytes = line("GET a") + "*1\r\nxyz\r\n";
  session_.process();
  session_.commit(bytes.copy(session_.writable(bytes.size()).data(), bytes.size()));
  std::vector<KeyRef> keys;
  session_.parse_ahead(&keys);
  session_.parse_ahead(&keys);
  ASSERT_EQ(keys.size(), 1U);
  EXPECT_EQ(keys.front().key, "a");
  EXPECT_TRUE(service().asked().empty());
  session_.process();
  service().answer_value(0, "v");
  EXPECT_THAT(sent(session_), testing::StartsWith("$1\r\nv\r\n-ERR Protocol error"));
}

TEST_F(PipeliningTest, ProtocolErrorsComeAfterTheRepliesBeforeThem) {
  receive(session_, line("GET a") + "*1\r\nxyz\r\n");
  EXPECT_EQ(session_.output(), "");
  EXPECT_FALSE(session_.wants_close());
  service().answer_value(0, "v");
  EXPECT_EQ(session_.output(), "$1\r\nv\r\n-ERR Protocol error: expected '$', got 'x'\r\n");
  EXPECT_FALSE(session_.wants_close());
  sent(session_);
  EXPECT_TRUE(session_.wants_close());
}

TEST_F(PipeliningTest, ACrossProtocolRequestIsClosedWithoutAReply) {
  receive(session_, "POST / HTTP/1.1\r\n");
  EXPECT_EQ(session_.output(), "");
  EXPECT_TRUE(session_.wants_close());
  EXPECT_NE(session_.lifecycle().close_reason(), "");
}

TEST_F(PipeliningTest, RepliesIgnoreInputFragmentation) {
  Worker<InMemoryService> worker;
  const std::string pipeline = line("SET k value") + line("GET k") + line("INCR n") +
                               line("MGET k n none") + "PING\r\n" + line("DEL k n");
  const std::string whole = talk(worker.connect(), pipeline);
  for (size_t cut = 1; cut < pipeline.size(); ++cut) {
    Session& session = worker.connect();
    std::string bytes = talk(session, std::string_view(pipeline).substr(0, cut));
    bytes += talk(session, std::string_view(pipeline).substr(cut));
    ASSERT_EQ(bytes, whole) << "cut at " << cut;
  }
}

TEST_F(PipeliningTest, WaitCountsTheReplicasOfTheLastWrittenKey) {
  EXPECT_EQ(talk(session_, line("WAIT 1 100")), ":0\r\n") << "nothing written yet";
  receive(session_, line("SET k v") + line("WAIT 2 100"));
  service().answer(0);
  resume();
  ASSERT_EQ(asked(), 2U);
  EXPECT_EQ(service().asked()[1].operation.kind, OpKind::kWaitForReplicas);
  EXPECT_EQ(service().asked()[1].key, "k");
  EXPECT_EQ(service().asked()[1].operation.replicas_wanted, 2);
  EXPECT_EQ(service().asked()[1].operation.quorum.timeout_ms, 100U);
  Outcome spread;
  spread.integer = 2;
  service().answer(1, spread);
  EXPECT_EQ(sent(session_), "+OK\r\n:2\r\n");
}

TEST_F(PipeliningTest, WaitOfOneMillisecondDoesNotRepeatAnImmediateAnswer) {
  receive(session_, line("SET k v") + line("WAIT 2 1"));
  service().answer(0);
  resume();
  service().answer(1);
  EXPECT_EQ(asked(), 2U);
  EXPECT_EQ(sent(session_), "+OK\r\n:0\r\n");
}

TEST_F(PipeliningTest, WaitWithoutLimitAsksInRounds) {
  receive(session_, line("SET k v") + line("WAIT 2 0"));
  service().answer(0);
  resume();
  Outcome one;
  one.integer = 1;
  service().set_now_ms(service().cluster_now_ms() + 1000);
  service().answer(1, one);
  ASSERT_EQ(asked(), 3U) << "the round took its time, so another may bring more";
  service().answer(2, one);
  EXPECT_EQ(asked(), 3U) << "it ended at once: nobody is left to wait for";
  EXPECT_EQ(sent(session_), "+OK\r\n:1\r\n");
}

}  // namespace
}  // namespace kindred
