#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Tests MULTI and EXEC with delayed results. Other tests compare replies with Redis.

namespace kindred {
namespace {

class TransactionTest : public testing::Test {
 protected:
  TransactionTest() { worker_.settings().sloppy_quorum = SloppyQuorum::kYes; }

  size_t asked() { return worker_.service().asked().size(); }
  /// Fails the transaction's atomic attempt, so that its sloppy commands run one by one.
  void roll_back() {
    ASSERT_EQ(asked(), 1U);
    Outcome in_doubt;
    in_doubt.code = OutcomeCode::kKeyInDoubt;
    worker_.service().answer(0, in_doubt);
    worker_.hub().begin_iteration();
    worker_.hub().resume();
    const size_t probes_end = asked();
    for (size_t probe = 1; probe < probes_end; ++probe) {
      worker_.service().answer(probe);
    }
    worker_.service().asked().clear();
    worker_.hub().begin_iteration();
    worker_.hub().resume();
  }
  /// Completes the latest PUBLISH with a receiver count of zero.
  void answer_publish() {
    worker_.hub().keys_done(worker_.service().other_tokens().back(), {"0"});
    worker_.hub().resume();
  }
  void answer(size_t index) {
    worker_.service().answer(index);
    worker_.hub().resume();
  }

  Worker<ScriptedService> worker_;
  session::Session& session_ = worker_.connect();
};

TEST_F(TransactionTest, ATransactionThatFallsBackIsSentLikeAPipeline) {
  receive(session_, line("MULTI") + line("SET a 1") + line("SET b 2") + line("GET c") +
                        line("EXEC") + line("SET b 3"));
  roll_back();
  EXPECT_EQ(sent(session_), "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n");
  ASSERT_EQ(asked(), 3U);
  answer(2);
  answer(1);
  EXPECT_EQ(sent(session_), "") << "replies keep the order of the queue";
  answer(0);
  ASSERT_EQ(asked(), 4U) << "what follows EXEC begins when it is through";
  EXPECT_EQ(worker_.service().asked()[3].key, "b");
  answer(3);
  EXPECT_EQ(sent(session_), "+OK\r\n+OK\r\n$-1\r\n+OK\r\n");
}

TEST_F(TransactionTest, AStrictPipelineAcrossGroupsWaitsForATransactionAndIsGathered) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kNo;
  receive(session_, line("MULTI") + line("SET a 1") + line("SET b 2") + line("EXEC") +
                        "SET a 1\r\nSET b 1\r\nSET a 2\r\nSET b 2\r\n");
  ASSERT_EQ(asked(), 1U);
  worker_.service().serve(0);
  do {
    worker_.hub().begin_iteration();
    worker_.hub().resume();
  } while (worker_.hub().any_yields());
  ASSERT_EQ(asked(), 2U) << "The four SETs are sent as one transaction.";
  EXPECT_EQ(worker_.service().asked().back().operation.modification, Modification::kProcedure);
}

TEST_F(TransactionTest, AStrictPipelineOfATrackingClientRunsCommandByCommand) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kNo;
  worker_.hub().tracking().start(session_, {});
  receive(session_, "SET a 1\r\nSET b 1\r\nSET a 2\r\nSET b 2\r\n");
  ASSERT_EQ(asked(), 4U);
  EXPECT_EQ(worker_.service().asked().back().operation.kind, OpKind::kSet);
}

TEST_F(TransactionTest, CommandsThatShareAKeyKeepTheirOrder) {
  receive(session_, line("MULTI") + line("SET a 1") + line("SET b 2") + line("DEL a") +
                        line("GET b") + line("SET c 3") + line("SET a 4") + line("EXEC"));
  roll_back();
  std::string keys;
  for (const auto& operation : worker_.service().asked()) {
    keys += operation.key;
  }
  EXPECT_EQ(keys, "ababca");
}

TEST_F(TransactionTest, KeylessCommandsAreBarriers) {
  receive(session_, line("MULTI") + line("SET a 1") + line("PUBLISH news a") + line("SET b 2") +
                        line("DBSIZE") + line("SET c 3") + line("SPUBLISH news c") + line("EXEC"));
  roll_back();
  EXPECT_EQ(asked(), 1U);
  EXPECT_EQ(worker_.service().spread_messages().size(), 0U) << "who hears of it may read the key";
  answer(0);
  EXPECT_EQ(worker_.service().spread_messages().size(), 1U);
  EXPECT_EQ(asked(), 1U);
  answer_publish();
  ASSERT_EQ(asked(), 2U);
  EXPECT_EQ(worker_.service().other_tokens().size(), 1U);
  answer(1);
  ASSERT_EQ(worker_.service().other_tokens().size(), 2U);
  EXPECT_EQ(asked(), 2U);
  worker_.hub().number_done(worker_.service().other_tokens()[1], 7);
  worker_.hub().resume();
  ASSERT_EQ(asked(), 3U);
  EXPECT_EQ(worker_.service().spread_messages().size(), 1U);
  answer(2);
  EXPECT_EQ(worker_.service().spread_messages().size(), 2U);
  answer_publish();
  EXPECT_TRUE(sent(session_).ends_with("*6\r\n+OK\r\n:0\r\n+OK\r\n:7\r\n+OK\r\n:0\r\n"));
}

TEST_F(TransactionTest, ExecWithOtherCommandsWaitsForWhatCameBeforeIt) {
  receive(session_,
          line("SET a 0") + line("MULTI") + line("SET a 1") + line("PING") + line("EXEC"));
  EXPECT_EQ(asked(), 1U);
  EXPECT_EQ(session_.output(), "");
  answer(0);
  EXPECT_EQ(asked(), 2U);
  answer(1);
  EXPECT_EQ(sent(session_), "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+PONG\r\n");
}

TEST_F(TransactionTest, ArgumentsOutliveTheRead) {
  receive(session_, line("MULTI") + line("SET a first"));
  receive(session_, line("SET b second"));
  receive(session_, line("EXEC"));
  roll_back();
  answer(0);
  answer(1);
  EXPECT_EQ(worker_.service().asked()[0].value, "first");
  EXPECT_EQ(worker_.service().asked()[1].value, "second");
}

/// Uses transactions that exceed the in-flight limit, so some commands are not yet submitted.
class LongTransactionTest : public TransactionTest {
 protected:
  static constexpr size_t kInFlight = 4;

  void SetUp() override { worker_.settings().in_flight_max = kInFlight; }
  void begin(std::string_view queue) {
    receive(session_, line("MULTI") + std::string(queue) + line("EXEC"));
    roll_back();
    ASSERT_EQ(asked(), kInFlight);
  }
  std::string sets(size_t count) {
    std::string queue;
    for (size_t i = 0; i < count; ++i) {
      queue += line("SET k" + std::to_string(i) + " v");
    }
    return queue;
  }
  /// Completes all operations, including those submitted as a result.
  void answer_all() {
    while (answered_ < asked()) {
      answer(answered_++);
    }
  }

  size_t answered_ = 0;
};

TEST_F(LongTransactionTest, RunsToItsEndWhenItsClientIsGone) {
  begin(sets(10) + line("PUBLISH news v") + line("SUBSCRIBE news") + line("GET k0") +
        line("SET last v") + line("GET k0") + line("PING"));
  const session::SessionId id = session_.id();
  worker_.hub().close(id);
  EXPECT_EQ(worker_.hub().sessions().find(id), nullptr);
  EXPECT_TRUE(worker_.hub().sessions().any_unfinished());
  worker_.hub().resume();
  answer_all();
  EXPECT_EQ(asked(), 10U);
  answer_publish();
  answer_all();
  ASSERT_EQ(asked(), 11U) << "what only the client would have seen is left out";
  EXPECT_EQ(worker_.service().asked().back().key, "last");
  EXPECT_EQ(worker_.service().spread_messages().size(), 1U);
  EXPECT_FALSE(worker_.hub().sessions().any_unfinished());
  session::Session& next = worker_.connect();
  EXPECT_EQ(next.id().index, id.index) << "nothing is left of it";
  EXPECT_NE(next.id().generation, id.generation);
}

TEST_F(LongTransactionTest, RunsToItsEndWhenItsClientIsKilled) {
  begin(sets(10));
  session_.kill("killed by CLIENT KILL");
  EXPECT_TRUE(session_.wants_close());
  answer(answered_++);
  worker_.hub().close(session_.id());
  worker_.hub().resume();
  answer_all();
  EXPECT_EQ(asked(), 10U);
  EXPECT_FALSE(worker_.hub().sessions().any_unfinished());
}

TEST_F(LongTransactionTest, RunsToItsEndThoughNobodyTakesTheReplies) {
  begin(sets(10) + line("GET k1") + line("GET k2"));
  worker_.settings().output_backlog_bytes = 1;
  answer_all();
  EXPECT_EQ(asked(), 10U) << "reads behind the last write may wait for the reader";
  static_cast<void>(sent(session_));
  worker_.hub().resume();
  EXPECT_EQ(asked(), 11U);
}

TEST_F(LongTransactionTest, RepliesOfAClientOverItsLimitAreDropped) {
  worker_.settings().output_limit = {.hard_bytes = 100'000, .soft_bytes = 0, .soft_s = 0};
  std::string queue = sets(1);
  for (int i = 0; i < 20; ++i) {
    queue += line("GET k0");
  }
  receive(session_, line("MULTI") + queue + line("SET last v") + line("EXEC"));
  roll_back();
  const std::string value(50'000, 'v');
  size_t largest = 0;
  for (size_t i = 0; i < asked(); ++i) {
    worker_.service().answer_value(i, value);
    worker_.hub().resume();
    largest = std::max(largest, session_.replies().pending_bytes());
  }
  EXPECT_TRUE(session_.lifecycle().killed());
  EXPECT_EQ(worker_.service().asked().back().key, "last");
  EXPECT_LT(largest, 200'000U);
  EXPECT_FALSE(worker_.hub().sessions().any_unfinished());
}

TEST_F(LongTransactionTest, RunsToItsEndWhileTheNodeStops) {
  session::Session& other = worker_.connect();
  receive(other, line("MULTI") + line("SET other v"));
  static_cast<void>(sent(other));
  begin(sets(10) + line("WAIT 1 0"));
  worker_.hub().start_stop();
  receive(other, line("EXEC") + line("SET other v") + line("PING"));
  EXPECT_EQ(sent(other),
            "-EXECABORT Transaction discarded because of: TRYAGAIN the node is stopping, nothing "
            "was applied\r\n"
            "-TRYAGAIN the node is stopping, nothing was applied\r\n+PONG\r\n");
  answer_all();
  ASSERT_EQ(asked(), 20U) << "WAIT asks about each key";
  EXPECT_FALSE(worker_.hub().sessions().any_unfinished())
      << "WAIT without an end would be one for the stop";
  EXPECT_TRUE(sent(session_).ends_with("+OK\r\n:0\r\n"));
}

TEST_F(TransactionTest, AWriteOfSeveralStepsIsFinishedWithoutItsClient) {
  receive(session_, line("RENAME a b"));
  worker_.hub().close(session_.id());
  EXPECT_TRUE(worker_.hub().sessions().any_unfinished());
  worker_.service().serve(0);
  EXPECT_FALSE(worker_.hub().sessions().any_unfinished());
  EXPECT_EQ(worker_.connect().id().index, 0U);
}

TEST_F(TransactionTest, ALongTransactionYields) {
  receive(session_, line("MULTI"));
  for (int i = 0; i < 3000; ++i) {
    receive(session_, line("PING"));
    worker_.hub().begin_iteration();
    worker_.hub().resume();
    static_cast<void>(sent(session_));
  }
  receive(session_, line("EXEC"));
  EXPECT_TRUE(worker_.hub().any_yields());
  EXPECT_TRUE(session_.transaction().running());
  worker_.hub().close(session_.id());
  for (int turns = 0; worker_.hub().sessions().any_unfinished(); ++turns) {
    ASSERT_LT(turns, 5);
    worker_.hub().begin_iteration();
    worker_.hub().resume();
  }
  EXPECT_EQ(worker_.connect().id().index, 0U);
}

TEST_F(TransactionTest, AClientThatIsGoneBeforeExecBeginsChangesNothing) {
  receive(session_,
          line("SET a 0") + line("MULTI") + line("SET a 1") + line("PING") + line("EXEC"));
  worker_.hub().close(session_.id());
  answer(0);
  EXPECT_EQ(asked(), 1U);
}

TEST_F(TransactionTest, AUserWhoseRulesChangeMeanwhileFinishesWhatHasBegun) {
  worker_.settings().in_flight_max = 1;
  receive(session_, line("MULTI") + line("SET a 1") + line("SET b 1") + line("EXEC"));
  roll_back();
  auto users = std::make_shared<access::Users>(worker_.hub().users());
  access::User user = users->default_user();
  ASSERT_TRUE(user.apply("-set"));
  users->put(std::move(user));
  worker_.hub().set_users(users);
  answer(0);
  answer(1);
  EXPECT_EQ(asked(), 2U);
  static_cast<void>(sent(session_));
  receive(session_, line("SET a 2"));
  EXPECT_TRUE(sent(session_).starts_with("-NOPERM"));
}

TEST_F(TransactionTest, AQueueIsNoLargerThanTheBufferItCameThrough) {
  worker_.settings().request_limits.query_buffer_limit = 4096;
  receive(session_, line("MULTI"));
  const std::string big(1000, 'x');
  std::string said;
  for (int i = 0; i < 8; ++i) {
    receive(session_, request({"SET", "k", big}));
    said += sent(session_);
    EXPECT_LE(session_.transaction().queued_bytes(), 4096U);
  }
  EXPECT_NE(said.find("-OOM command not allowed when the transaction's queue > "
                      "'client-query-buffer-limit'.\r\n"),
            std::string::npos)
      << said;
  EXPECT_EQ(session_.transaction().queued_bytes(), 0U) << "what will never run is not kept";
  receive(session_, line("EXEC"));
  EXPECT_EQ(sent(session_), "-EXECABORT Transaction discarded because of previous errors.\r\n");
  EXPECT_EQ(asked(), 0U);
  receive(session_, line("PING"));
  EXPECT_EQ(sent(session_), "+PONG\r\n");
}

TEST_F(TransactionTest, AnAbortedTransactionStopsQueueing) {
  receive(session_, line("MULTI") + line("NOSUCH") + line("SET a 1"));
  EXPECT_EQ(session_.transaction().size(), 0U);
  receive(session_, line("EXEC"));
  EXPECT_TRUE(std::string(session_.output())
                  .ends_with("-EXECABORT Transaction discarded because of previous errors.\r\n"));
}

}  // namespace
}  // namespace kindred
