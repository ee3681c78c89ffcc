#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Scripts on a node that answers late. What they reply is compared with Redis elsewhere.

namespace kindred {
namespace {

class ScriptsTest : public testing::Test {
 protected:
  // A script's turn is measured by the real clock, so on a busy machine even a short one may take
  // several. These two give it more turns while what is expected has not come.
  size_t asked(size_t expected) {
    while (worker_.service().asked().size() < expected && worker_.hub().any_yields()) {
      worker_.hub().begin_turn();
    }
    return worker_.service().asked().size();
  }
  std::string reply_to(Session& session) {
    std::string reply = sent(session);
    for (; reply.empty() && worker_.hub().any_yields(); reply = sent(session)) {
      worker_.hub().begin_turn();
    }
    return reply;
  }
  void answer_value(size_t index, std::string_view value) {
    worker_.service().answer_value(index, value);
    worker_.hub().resume();
  }
  /// A transaction's: whether its keys were as the script had read them.
  void answer_write(size_t index, bool was_applied, std::string_view outcomes = {}) {
    Outcome outcome;
    outcome.applied = was_applied;
    outcome.has_value = was_applied;
    outcome.value = Value::copied(outcomes);
    worker_.service().answer(index, std::move(outcome));
    worker_.hub().resume();
  }

  Worker<ScriptedService> worker_;
  Session& session_ = worker_.connect();
};

TEST_F(ScriptsTest, ReadsItsKeyAndAnswersWithoutAWrite) {
  receive(session_,
          request({"EVAL", "return redis.call('GET', KEYS[1]) .. '!'", "1", "a"}) + line("GET b"));
  ASSERT_EQ(asked(1), 1U);
  EXPECT_EQ(worker_.service().asked()[0].key, "a");
  EXPECT_EQ(sent(session_), "");
  answer_value(0, "v");
  EXPECT_EQ(reply_to(session_), "$2\r\nv!\r\n");
  EXPECT_EQ(asked(2), 2U) << "the next command goes on";
}

TEST_F(ScriptsTest, BeginsAgainWhereItsKeyHasChanged) {
  receive(session_, request({"EVAL", "return redis.call('INCR', KEYS[1])", "1", "a"}));
  answer_value(0, "5");
  ASSERT_EQ(asked(2), 2U);
  EXPECT_EQ(worker_.service().asked()[1].operation.modification, Modification::kTransaction);
  answer_write(1, false);
  ASSERT_EQ(asked(3), 3U);
  EXPECT_EQ(worker_.service().asked()[2].operation.kind, OpKind::kRead);
  EXPECT_EQ(sent(session_), "");
}

TEST_F(ScriptsTest, ThoseThatBeginWithOneKeyTakeTurns) {
  Session& other = worker_.connect();
  const std::string script = request({"EVAL", "return redis.call('GET', KEYS[1])", "1", "a"});
  receive(session_, script);
  receive(other, script);
  ASSERT_EQ(asked(1), 1U);
  answer_value(0, "v");
  EXPECT_EQ(reply_to(session_), "$1\r\nv\r\n");
  EXPECT_TRUE(worker_.hub().any_yields());
  worker_.hub().begin_turn();
  ASSERT_EQ(asked(2), 2U);
  answer_value(1, "w");
  EXPECT_EQ(reply_to(other), "$1\r\nw\r\n");
}

TEST_F(ScriptsTest, OnKeysOfSeveralPartitionsItAsksCommandAfterCommand) {
  receive(session_,
          request({"EVAL",
                   "local a = redis.call('GET', KEYS[1]) return a .. redis.call('GET', KEYS[2])",
                   "2", "a", "b"}));
  ASSERT_EQ(asked(1), 1U);
  answer_value(0, "x");
  ASSERT_EQ(asked(2), 2U);
  answer_value(1, "y");
  EXPECT_EQ(reply_to(session_), "$2\r\nxy\r\n");
}

TEST_F(ScriptsTest, LetsOthersHaveTheirTurn) {
  receive(session_, request({"EVAL", "for i = 1, 1e7 do end return 1", "0"}));
  EXPECT_EQ(sent(session_), "");
  int turns = 0;
  for (; worker_.hub().any_yields(); ++turns) {
    worker_.hub().begin_turn();
  }
  EXPECT_GT(turns, 2);
  EXPECT_EQ(sent(session_), ":1\r\n");
}

TEST_F(ScriptsTest, RunsToItsEndThoughItsClientIsGone) {
  receive(session_, request({"EVAL", "redis.call('GET', 'a') redis.call('SET', 'b', 1)", "0"}));
  ASSERT_EQ(asked(1), 1U);
  worker_.hub().close(session_.id());
  answer_value(0, "v");
  ASSERT_EQ(asked(2), 2U) << "b is elsewhere, so it begins again";
  answer_value(1, "v");
  ASSERT_EQ(asked(3), 3U);
  EXPECT_EQ(worker_.service().asked()[2].key, "b");
}

TEST_F(ScriptsTest, OneThatIsDroppedWithItsClientLeavesNothingBusy) {
  receive(session_, request({"EVAL_RO", "while true do end", "1", "a"}));
  answer_value(0, "v");
  worker_.service().pass_ms(6000);
  worker_.hub().begin_turn();
  EXPECT_TRUE(say(worker_.connect(), "GET a").starts_with("-BUSY"));
  worker_.hub().close(session_.id());
  worker_.hub().begin_turn();
  EXPECT_TRUE(worker_.hub().scripts().busy().empty());
}

}  // namespace
}  // namespace kindred
