#include <gmock/gmock.h>

#include "server/session/leader_procedure.h"
#include "server/session/procedure_effects.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Procedures on a node that answers late. Their replies are compared with Redis elsewhere.

namespace kindred {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

std::string incr_script(const std::string& key, const std::string& first = "") {
  return request({"EVAL", first + " return redis.call('INCR', KEYS[1])", "1", key});
}

class ScriptsTest : public testing::Test {
 protected:
  std::vector<ScriptedService::Asked>& asked() { return worker_.service().asked(); }
  size_t in_flight() { return asked().size() - served_; }
  void turn() {
    worker_.hub().begin_turn();
    worker_.hub().resume();
  }
  /// Executes operations until nothing is left to do, and returns the client's replies.
  std::string serve_all() {
    std::vector<ClientToken>& polls = worker_.service().other_tokens();
    while (in_flight() != 0 || worker_.hub().any_yields() || !polls.empty()) {
      for (const ClientToken token : std::exchange(polls, {})) {
        worker_.hub().keys_done(token, {});
      }
      if (in_flight() != 0) {
        worker_.service().serve(served_++);
      }
      turn();
    }
    return sent(session_);
  }
  std::string run(const std::string& bytes) {
    receive(session_, bytes);
    return serve_all();
  }
  void fail_next(OutcomeCode code) { worker_.service().answer(served_++, failure(code)); }

  Worker<ScriptedService> worker_;
  Session& session_ = worker_.connect();
  size_t served_ = 0;
};

TEST_F(ScriptsTest, CommandsOfOnePartitionAreInFlightTogether) {
  receive(session_, line("SET {t}a 1") + incr_script("{t}a") + line("MULTI") + line("INCR {t}a") +
                        line("GET {t}b") + line("EXEC") + line("RENAME {t}a {t}b") +
                        line("GET {t}b"));
  EXPECT_EQ(in_flight(), 5U);
  EXPECT_EQ(serve_all(),
            "+OK\r\n:2\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:3\r\n$-1\r\n+OK\r\n$1\r\n3\r\n");
  EXPECT_EQ(asked().size(), 5U);
}

TEST_F(ScriptsTest, OtherPartitionsWaitUnlessTheScriptHasUsedOnlyDeclaredKeys) {
  for (const size_t expected : {1, 2}) {
    receive(session_, incr_script("a") + line("GET b"));
    EXPECT_EQ(in_flight(), expected);
    serve_all();
    receive(session_, incr_script("a", "redis.call('GET', '{a}computed')") + line("GET b"));
    EXPECT_EQ(in_flight(), 1U);
    serve_all();
  }
}

TEST_F(ScriptsTest, LaterCommandsDoNotPassAScriptThatIsRolledBack) {
  EXPECT_EQ(run(incr_script("a", "redis.call('INCR', 'a') redis.call('SET', 'b', 'x')") +
                line("INCR a") + incr_script("a") + line("GET b")),
            ":2\r\n:3\r\n:4\r\n$1\r\nx\r\n");
  EXPECT_EQ(worker_.hub().stats().scripts_not_isolated, 1U);
  EXPECT_EQ(worker_.hub().stats().error_replies, 0U);
}

TEST_F(ScriptsTest, APipelinedTransactionFallsBackInOrder) {
  EXPECT_THAT(run(line("MULTI") + line("INCR a") + incr_script("a", "redis.call('GET', 'b')") +
                  line("EXEC") + line("MULTI") + line("INCR a") + line("EXEC")),
              testing::EndsWith("*2\r\n:1\r\n:2\r\n+OK\r\n+QUEUED\r\n*1\r\n:3\r\n"));
}

TEST_F(ScriptsTest, ALongTextIsSentOnlyIfTheLeaderLacksIt) {
  const std::string text = "return redis.call('INCR', KEYS[1])" + std::string(1000, ' ');
  run(request({"SCRIPT", "LOAD", text}));
  receive(session_, request({"EVALSHA", sha1_hex(text), "1", "a"}) + line("INCR a"));
  EXPECT_LT(asked()[0].value.size(), 200U);
  worker_.hub().scripts().store().flush(1);
  EXPECT_EQ(serve_all(), ":1\r\n:2\r\n");
  EXPECT_GT(asked()[2].value.size(), 1000U);
}

TEST_F(ScriptsTest, AScriptWithoutDeclaredKeysGoesToTheLeaderOfItsFirstKey) {
  EXPECT_EQ(
      run(request({"EVAL", "redis.call('INCR', '{t}a') return redis.call('INCR', '{t}b')", "0"})),
      ":1\r\n");
  ASSERT_EQ(asked().size(), 1U);
  EXPECT_EQ(asked()[0].key, "{t}a");
}

TEST_F(ScriptsTest, WithoutAMajorityOnlySingleCommandsFallBack) {
  receive(session_, line("MSET {t}a 1 {t}b 2") + line("INCR {t}b"));
  fail_next(OutcomeCode::kNoReplicas);
  EXPECT_EQ(serve_all(), "+OK\r\n:3\r\n");
  EXPECT_EQ(worker_.hub().stats().commands_not_isolated, 1U);
  receive(session_, incr_script("a"));
  fail_next(OutcomeCode::kNoReplicas);
  EXPECT_THAT(serve_all(), StartsWith("-NOREPLICAS"));
}

TEST_F(ScriptsTest, AWriteOfUnknownOutcomeIsNotRepeated) {
  receive(session_, line("MSET {t}a 1 {t}b 2"));
  fail_next(OutcomeCode::kNoQuorumWrite);
  EXPECT_THAT(serve_all(), StartsWith("-NOQUORUM"));
  EXPECT_EQ(asked().size(), 1U);
}

TEST_F(ScriptsTest, MessagesArePublishedOnlyAfterTheCommit) {
  run(incr_script("a", "redis.call('PUBLISH', 'c', 'committed')"));
  run(incr_script("a", "redis.call('PUBLISH', 'c', 'rerun') redis.call('GET', 'b')"));
  EXPECT_THAT(worker_.service().spread_messages(), testing::ElementsAre("committed", "rerun"));
}

TEST_F(ScriptsTest, TransactionsThatPublishAreInFlightTogether) {
  const std::string transaction =
      line("MULTI") + line("MSET {t}a 1 {t}b 2") + line("PUBLISH c m") + line("EXEC");
  receive(session_, transaction + transaction);
  EXPECT_EQ(in_flight(), 2U);
  EXPECT_THAT(worker_.service().spread_messages(), testing::IsEmpty());
  EXPECT_THAT(serve_all(), testing::EndsWith("*2\r\n+OK\r\n:0\r\n"));
  EXPECT_EQ(worker_.service().spread_messages().size(), 2U);
}

TEST_F(ScriptsTest, WaitIsAboutTheLastWriteThatWasSent) {
  run(line("MSET {t}a 1 {t}b 2") + line("MGET {t}a {t}c"));
  EXPECT_EQ(session_.last_written_key(), "{t}b");
  run(line("MSET {t}a 1 {t}b 2") + line("SET b 1"));
  EXPECT_EQ(session_.last_written_key(), "b");
}

TEST_F(ScriptsTest, AClientIsNotRefusedBecauseOfItsOwnScript) {
  receive(session_, incr_script("a") + line("INCR a"));
  worker_.service().answer(1, failure(OutcomeCode::kBusyScript));
  served_ = 2;
  worker_.service().serve(0);
  EXPECT_EQ(serve_all(), ":1\r\n:2\r\n");
}

TEST_F(ScriptsTest, ALongScriptYields) {
  receive(session_, request({"EVAL", "for i = 1, 1e7 do end return 1", "0"}));
  int turns = 0;
  for (; worker_.hub().any_yields(); ++turns) {
    turn();
  }
  EXPECT_GT(turns, 2);
  EXPECT_EQ(sent(session_), ":1\r\n");
}

TEST_F(ScriptsTest, AKilledScriptIsRolledBack) {
  receive(session_, incr_script("a", "redis.call('INCR', 'a') while true do end"));
  worker_.service().serve(served_++);
  EXPECT_THAT(say(worker_.connect(), "SCRIPT KILL"), StartsWith("-NOTBUSY"));
  worker_.service().pass_ms(6000);
  EXPECT_EQ(say(worker_.connect(), "SCRIPT KILL"), "+OK\r\n");
  EXPECT_THAT(serve_all(), HasSubstr("Script killed"));
  EXPECT_EQ(run(line("INCR a")), ":1\r\n");
}

TEST_F(ScriptsTest, AShortScriptOutlivesItsClientAndAnEndlessOneDoesNot) {
  Session& gone = worker_.connect();
  receive(gone, incr_script("a") + incr_script("a", "while true do end"));
  worker_.hub().close(gone.id());
  worker_.service().serve(served_++);
  worker_.service().serve(served_++);
  for (int i = 0; i < 30; ++i) {
    worker_.service().pass_ms(200);
    turn();
  }
  ASSERT_FALSE(worker_.hub().any_unfinished());
  EXPECT_EQ(run(line("INCR a")), ":2\r\n");
}

TEST_F(ScriptsTest, DamagedRequestsDoNotCrashTheLeader) {
  run(line("MULTI") + line("MSET {t}a 1 {t}b 2") + incr_script("{t}a") + line("EXEC"));
  const std::string bytes = asked()[0].value;
  const auto decodes = [&](std::string_view damaged) {
    return make_leader_procedure(
               worker_.hub(), procedure_operation(session_.key("{t}a"), Value::borrowed(damaged)),
               {}) != nullptr;
  };
  EXPECT_TRUE(decodes(bytes));
  for (size_t i = 0; i < bytes.size(); ++i) {
    EXPECT_FALSE(decodes(bytes.substr(0, i)));
    receive(session_, line("MGET {t}a {t}b"));
    asked().back().value = bytes;
    asked().back().value[i] ^= 1;
    EXPECT_NE(serve_all(), "");
  }
}

}  // namespace
}  // namespace kindred
