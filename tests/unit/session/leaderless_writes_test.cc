#include <string>
#include <string_view>

#include "replication/types/data_type.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Tests which commands on collections a session allows to run without a leader.

namespace kindred {
namespace {

class LeaderlessWrites : public testing::Test {
 protected:
  /// Runs a command that must submit one write, and returns whether that can do without a leader.
  bool goes_on(const std::string& command) {
    ScriptedService& service = worker_.service();
    service.asked().clear();
    receive(session_, line(command));
    EXPECT_EQ(service.asked().size(), 1U) << command;
    const Operation write = service.asked().at(0).operation;
    EXPECT_EQ(write.modification, Modification::kCommand) << command;
    service.serve(0);
    reply_ = parsed(sent(session_)).text;
    return types::leaderless_mode(write) != types::LeaderlessMode::kRefused;
  }

  Worker<ScriptedService> worker_;
  session::Session& session_ = worker_.connect();
  std::string reply_;  // The text of the last reply.
};

TEST_F(LeaderlessWrites, AllowUnconditionalWrites) {
  for (const char* command : {"HSET h f 1", "HDEL h f", "SADD s m", "SREM s m", "ZADD z 1 m",
                              "ZADD z CH 1 m", "RPUSH l e", "LPUSH l e"}) {
    EXPECT_TRUE(goes_on(command)) << command;
  }
  EXPECT_TRUE(goes_on("DPUT h \"\" 1 FIELD f"));
  EXPECT_TRUE(goes_on("DDEL h " + reply_ + " FIELD f"));
}

TEST_F(LeaderlessWrites, ExcludeWritesThatDependOnCurrentState) {
  for (const char* command :
       {"HSETNX h f 1", "HINCRBY h f 1", "SPOP s", "ZREM z m", "RPUSHX l e", "LPOP l", "RPOP l",
        "LSET l 0 e", "LINSERT l BEFORE e f", "LREM l 0 e", "LTRIM l 0 1"}) {
    EXPECT_FALSE(goes_on(command)) << command;
  }
  for (const std::string option : {"NX", "XX", "GT", "LT", "INCR"}) {
    EXPECT_FALSE(goes_on("ZADD z " + option + " 1 m")) << option;
  }
}

}  // namespace
}  // namespace kindred
