#include <gmock/gmock.h>

#include "server/session/procedures/command_runner.h"
#include "server/session/procedures/procedure_call.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Tests scripts and transactions with delayed results. Other tests compare replies with Redis.

namespace kindred {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

std::string incr_script(const std::string& key, const std::string& first = "") {
  return request({"EVAL", first + " return redis.call('INCR', KEYS[1])", "1", key});
}

std::string multi_of(std::initializer_list<std::string_view> commands) {
  std::string bytes = line("MULTI");
  for (const std::string_view command : commands) {
    bytes += line(command);
  }
  return bytes + line("EXEC");
}

class ScriptsTest : public testing::Test {
 protected:
  std::vector<ScriptedService::Asked>& asked() { return worker_.service().asked(); }
  size_t in_flight() { return asked().size() - served_; }
  void turn() {
    worker_.hub().begin_iteration();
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
  session::Session& session_ = worker_.connect();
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

TEST_F(ScriptsTest, OtherGroupsWaitForAScriptWhateverKeysItHasUsedBefore) {
  for (int run = 0; run < 2; ++run) {
    receive(session_, incr_script("a") + line("GET b"));
    EXPECT_EQ(in_flight(), 1U);
    serve_all();
    receive(session_, incr_script("a", "redis.call('GET', '{a}computed')") + line("GET b"));
    EXPECT_EQ(in_flight(), 1U);
    serve_all();
  }
}

TEST_F(ScriptsTest, LaterCommandsDoNotPassAScriptThatIsRolledBack) {
  receive(session_, line("SET b 1") +
                        incr_script("a", "redis.call('INCR', 'a') redis.call('INCR', 'b')") +
                        line("INCR a") + incr_script("a") + line("GET b"));
  std::swap(asked()[0], asked()[1]);  // the script arrives before the SET of its computed key
  EXPECT_EQ(serve_all(), "+OK\r\n:2\r\n:3\r\n:4\r\n$1\r\n2\r\n");
  EXPECT_EQ(worker_.hub().stats().of(commands::CommandId::kIncr).calls, 5U);
  EXPECT_EQ(worker_.hub().stats().error_replies, 0U);
}

TEST_F(ScriptsTest, APipelinedTransactionFallsBackInOrder) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;
  receive(session_, multi_of({"SET a 1", "SET b 1"}) + multi_of({"INCR a", "INCR b"}));
  EXPECT_EQ(in_flight(), 1U);
  fail_next(OutcomeCode::kKeyInDoubt);
  EXPECT_THAT(serve_all(), testing::EndsWith("*2\r\n:2\r\n:2\r\n"));
  EXPECT_EQ(worker_.hub().stats().exec_not_isolated, 1U);
}

TEST_F(ScriptsTest, OnlyTransactionsOfReadsAndMergeableWritesRunWithoutAMajority) {
  const auto falls_back = [&](std::string_view command,
                              OutcomeCode code = OutcomeCode::kNoReplicas) {
    receive(session_, multi_of({"SET a 1", command}));
    fail_next(code);
    return serve_all().find("*2") != std::string::npos;
  };
  EXPECT_FALSE(falls_back("SET b 1")) << "Redis commands are not sloppy by default";
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;
  for (const char* command : {"SET b nx EX 5", "ZADD z CH 1 nx", "HDEL h f", "DEL b c", "GET b"}) {
    EXPECT_TRUE(falls_back(command)) << command;
  }
  for (const char* command : {"SET b 1 NX", "ZADD z CH GT 1 m", "ZREM z m", "COPY a b", "INCR b"}) {
    EXPECT_FALSE(falls_back(command)) << command;
  }
  EXPECT_FALSE(falls_back("SET b 1", OutcomeCode::kNoQuorumWrite));
}

TEST_F(ScriptsTest, ASloppyTransactionIsRefusedAsAWholeIfAKeyCannotBeServed) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;
  receive(session_, multi_of({"SADD done x", "SREM todo x"}));
  fail_next(OutcomeCode::kNoReplicas);
  worker_.hub().begin_iteration();
  worker_.hub().resume();
  ASSERT_EQ(in_flight(), 2U);
  fail_next(OutcomeCode::kNoQuorumRead);
  EXPECT_THAT(serve_all(), testing::HasSubstr("+QUEUED\r\n-NOREPLICAS"));
  EXPECT_EQ(run(line("EXISTS done")), ":0\r\n");
}

TEST_F(ScriptsTest, ProceduresOverlapIfTheyAreDisjointOrHaveTheSameHome) {
  worker_.settings().strict_pipeline_order = false;
  const std::tuple<const char*, const char*, size_t> cases[] = {
      {"RENAME a b", "RENAME c d", 2}, {"RENAME a b", "RENAME a b", 2}, {"RENAME a b", "GET c", 2},
      {"RENAME a b", "RENAME b a", 1}, {"RENAME a b", "RENAME c b", 1}, {"RENAME a b", "GET b", 1},
      {"RENAME a b", "MGET c b", 1},   {"SET b 1", "RENAME a b", 1}};
  for (const auto& [first, second, expected] : cases) {
    receive(session_, line(first) + line(second));
    EXPECT_EQ(in_flight(), expected) << first << ", " << second;
    serve_all();
    EXPECT_TRUE(session_.order().empty());
  }
}

TEST_F(ScriptsTest, ASloppyReadAfterWatchMakesExecFail) {
  run(line("WATCH a"));
  receive(session_, line("GET a"));
  Outcome sloppy;
  sloppy.strict = false;
  worker_.service().answer(served_++, sloppy);
  EXPECT_THAT(run(multi_of({"SET a 1"})), testing::EndsWith("*-1\r\n"));
}

TEST_F(ScriptsTest, AStrictCommandWaitsForATransactionOfAnotherGroup) {
  receive(session_, multi_of({"INCR a", "INCR a"}) + line("SET b 1"));
  EXPECT_EQ(in_flight(), 1U) << "The transaction could be given back and sent again.";
  EXPECT_THAT(serve_all(), testing::EndsWith(":1\r\n:2\r\n+OK\r\n"));
}

TEST_F(ScriptsTest, TheHomeIsThePartitionThatIsNamedMostOften) {
  run(multi_of({"INCR a", "INCR b", "INCR b", "INCR c"}));
  ASSERT_EQ(asked().size(), 1U);
  EXPECT_EQ(asked()[0].key, "b");
}

TEST_F(ScriptsTest, ASegmentThatFailsReturnsItsErrorForEachCommand) {
  receive(session_, multi_of({"HELLO 2 SETNAME n", "INCR a", "INCR b"}));
  fail_next(OutcomeCode::kLocksLost);
  turn();
  EXPECT_THAT(serve_all(), testing::ContainsRegex("modules\r\n.0\r\n(-TRYAGAIN[^\r]*\r\n){2}$"));
}

TEST_F(ScriptsTest, AScriptWaitsForAFreeRunner) {
  scripting::ScriptRunner* last = nullptr;
  while (scripting::ScriptRunner* const runner = worker_.hub().scripts().engine().take_runner()) {
    last = runner;
  }
  receive(session_, incr_script("a"));
  worker_.service().serve(served_++);
  EXPECT_EQ(sent(session_), "");
  worker_.hub().scripts().engine().recycle(last);
  EXPECT_EQ(serve_all(), ":1\r\n");
}

TEST_F(ScriptsTest, ALongTextIsSentOnlyIfTheLeaderLacksIt) {
  const std::string text = "return redis.call('INCR', KEYS[1])" + std::string(1000, ' ');
  run(request({"SCRIPT", "LOAD", text}));
  receive(session_, request({"EVALSHA", scripts::sha1_hex(text), "1", "a"}) + line("INCR a"));
  EXPECT_LT(asked()[0].value.size(), 200U);
  worker_.hub().scripts().catalog().flush_scripts(1);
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

TEST_F(ScriptsTest, WithoutAMajorityOnlySloppyReadsAndPerKeyCommandsFallBack) {
  for (const char* command : {"MSET {t}a 1 {t}b 2", "MGET {t}a {t}b", "SUNION a b"}) {
    receive(session_, line(command));
    fail_next(OutcomeCode::kKeyInDoubt);
    EXPECT_THAT(serve_all(), StartsWith("-TRYAGAIN")) << command;
  }
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;
  receive(session_, line("MSET {t}a 1 {t}b 2") + line("INCR {t}b"));
  fail_next(OutcomeCode::kNoReplicas);
  EXPECT_EQ(serve_all(), "+OK\r\n:3\r\n");
  receive(session_, line("SUNION a b"));
  fail_next(OutcomeCode::kNoReplicas);
  EXPECT_EQ(serve_all(), "*0\r\n");
  for (const std::string& bytes : {incr_script("a"), line("RENAME a b"), line("SORT a STORE b")}) {
    receive(session_, bytes);
    fail_next(OutcomeCode::kNoReplicas);
    EXPECT_THAT(serve_all(), StartsWith("-NOREPLICAS"));
  }
}

TEST_F(ScriptsTest, AWriteOfUnknownOutcomeIsNotRepeated) {
  receive(session_, line("MSET {t}a 1 {t}b 2"));
  fail_next(OutcomeCode::kNoQuorumWrite);
  EXPECT_THAT(serve_all(), StartsWith("-NOQUORUM"));
  EXPECT_EQ(asked().size(), 1U);
}

TEST_F(ScriptsTest, MessagesArePublishedOnlyAfterTheCommit) {
  run(incr_script("a", "redis.call('PUBLISH', 'c', 'committed')"));
  run(line("GET b") +
      incr_script("a", "redis.call('PUBLISH', 'c', 'rerun') redis.call('GET', 'b')"));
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

TEST_F(ScriptsTest, WaitCoversEveryKeyOfATransaction) {
  run(multi_of({"SET a 1", "SET b 1", "SET {b}c 1", "GET d"}));
  session::WriteHistory& history = session_.write_history();
  ASSERT_EQ(history.writes().size(), 1U);
  EXPECT_EQ(history.writes().back().key, "{b}c");
  EXPECT_EQ(history.watermarks().size(), 2U);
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

TEST_F(ScriptsTest, AScriptDoesNotOutliveItsUsersRights) {
  receive(session_, request({"EVAL", "for i = 1, 1e7 do end return 1", "0"}));
  worker_.set_user("default", "-get");
  EXPECT_THAT(serve_all(), HasSubstr("permissions of the script's user have changed"));
}

TEST_F(ScriptsTest, ASlowTransactionDoesNotOutliveItsUsersRights) {
  receive(session_, multi_of({"INCR a", "INCR a", "ACL USERS"}));
  worker_.set_user("default", "-acl");
  EXPECT_THAT(serve_all(), HasSubstr(":2\r\n-NOPERM"));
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
  session::Session& gone = worker_.connect();
  receive(gone, incr_script("a") + incr_script("a", "while true do end"));
  worker_.hub().close(gone.id());
  worker_.service().serve(served_++);
  worker_.service().serve(served_++);
  for (int i = 0; i < 30; ++i) {
    worker_.service().pass_ms(200);
    turn();
  }
  ASSERT_FALSE(worker_.hub().sessions().any_unfinished());
  EXPECT_EQ(run(line("INCR a")), ":2\r\n");
}

TEST_F(ScriptsTest, DamagedRequestsDoNotCrashTheLeader) {
  run(line("MULTI") + line("MSET {t}a 1 {t}b 2") + incr_script("{t}a") + line("EXEC"));
  const std::string bytes = asked()[0].value;
  const auto decodes = [&](std::string_view damaged) {
    return session::make_leader_procedure(
               worker_.hub(),
               session::procedure_operation(session_.key("{t}a"), Value::borrowed(damaged)),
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
