#include "tests/unit/session/harness.h"

// Tests function libraries on one worker. Other tests compare their replies with Redis.

namespace kindred {
namespace {

class FunctionsTest : public SessionTest {
 protected:
  std::string load(const std::string& code) {
    std::string reply =
        talk(session_, request({"FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\n" + code}));
    for (; worker_.hub().any_yields(); ++turns_) {
      worker_.hub().begin_iteration();
    }
    return reply + sent(session_);
  }

  int turns_ = 0;
};

TEST_F(FunctionsTest, AreCalledOnKeysAsScriptsAre) {
  EXPECT_EQ(load("redis.register_function('add', function(keys, args) "
                 "return redis.call('INCRBY', keys[1], args[1]) end)"),
            "$3\r\nlib\r\n");
  EXPECT_EQ(say(session_, "FCALL add 1 k 5"), ":5\r\n");
  EXPECT_EQ(say(session_, "FCALL ADD 1 k 5"), ":10\r\n");
  EXPECT_EQ(say(session_, "FCALL_RO add 1 k 5"),
            "-ERR Can not execute a script with write flag using *_ro command.\r\n");
  EXPECT_EQ(say(session_, "GET k"), "$2\r\n10\r\n");
}

TEST_F(FunctionsTest, AnEndlessLibraryEndsAndHoldsUpNobody) {
  EXPECT_EQ(load("while true do end"),
            "-ERR Error registering functions: ERR FUNCTION LOAD timeout\r\n");
  EXPECT_GT(turns_, 100);
  EXPECT_EQ(say(session_, "FUNCTION LIST"), "*0\r\n");
}

TEST_F(FunctionsTest, ALibraryThatFailsLeavesTheOneBefore) {
  load("redis.register_function('f', function() return 1 end)");
  load("redis.register_function('f', function() return 2 end) nosuch()");
  EXPECT_EQ(say(session_, "FCALL f 0"), ":1\r\n");
  EXPECT_EQ(say(session_, "FUNCTION DELETE lib"), "+OK\r\n");
  EXPECT_EQ(say(session_, "FCALL f 0"), "-ERR Function not found\r\n");
}

TEST_F(FunctionsTest, LongRunningFunctionsAreReportedAndKilled) {
  load("redis.register_function('endless', function() while true do end end)");
  worker_.settings().busy_script_ms = 0;
  receive(session_, line("FCALL endless 0"));
  session::Session& other = worker_.connect();
  EXPECT_EQ(say(other, "SCRIPT KILL"),
            "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN "
            "NOSAVE.\r\n");
  EXPECT_EQ(say(other, "FUNCTION KILL"), "+OK\r\n");
  while (worker_.hub().any_yields()) {
    worker_.hub().begin_iteration();
  }
  EXPECT_NE(sent(session_).find("killed"), std::string::npos);
  EXPECT_EQ(say(other, "FUNCTION KILL"), "-NOTBUSY No scripts in execution right now.\r\n");
}

}  // namespace
}  // namespace kindred
