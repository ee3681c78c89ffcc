// Tests races between replies and invalidations in client-side caching.
#include <string>

#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

namespace kindred {

namespace {

const std::string kDropK = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";

const std::string kDropAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

class TrackingTest : public testing::Test {
 protected:
  TrackingTest() {
    say(session_, "HELLO 3");
    EXPECT_EQ(talk(session_, line("CLIENT TRACKING ON") + line("GET k")), "");
    EXPECT_TRUE(worker_.service().asked().empty()) << "before the other nodes know";
    worker_.hub().keys_done(worker_.service().other_tokens().back(), {});
    EXPECT_EQ(told(), "+OK\r\n");
  }
  void change(const std::string& key) { worker_.hub().deliver_changes({{}, {}, {{key}}}, true); }
  std::string told() {
    worker_.hub().resume();
    return sent(session_);
  }

  Worker<ScriptedService> worker_;
  session::Session& session_ = worker_.connect();
};

TEST_F(TrackingTest, InvalidationFollowsAPossiblyStaleReply) {
  change("k");
  EXPECT_EQ(told(), "");
  worker_.service().answer_value(0, "old");
  EXPECT_EQ(told(), "$3\r\nold\r\n" + kDropK);
  change("k");
  EXPECT_EQ(told(), "") << "it has not read it again";
}

TEST_F(TrackingTest, AChangeBetweenAScriptsReadAndItsCommandIsReported) {
  worker_.service().answer_value(0, "old");
  change("k");
  told();
  say(session_, "EVAL_RO return(redis.call('GET',KEYS[1])) 1 k");
  change("k");
  worker_.service().serve(1);
  while (worker_.hub().any_yields()) {
    worker_.hub().begin_iteration();
  }
  EXPECT_EQ(told(), "_\r\n" + kDropK);
}

TEST_F(TrackingTest, ASlowReplyKeepsNoCacheStale) {
  change("k");
  worker_.service().pass_ms(1000);
  EXPECT_EQ(told(), kDropAll);
  worker_.service().answer_value(0, "old");
  EXPECT_EQ(told(), "$3\r\nold\r\n" + kDropK);
}

TEST_F(TrackingTest, KeysInvalidatedAsAPrecautionStayTracked) {
  worker_.service().answer_value(0, "old");
  worker_.hub().deliver_changes({{}, {}, {}, /*all_keys=*/true}, true);
  EXPECT_EQ(told(), "$3\r\nold\r\n" + kDropAll);
  change("k");
  EXPECT_EQ(told(), kDropK);
}

TEST_F(TrackingTest, LongKeysCountAsSeveral) {
  worker_.service().answer_value(0, "v");
  worker_.settings().tracked_keys_max = 10;
  say(session_, "GET " + std::string(10'000, 'x'));
  worker_.service().answer_value(1, "v");
  EXPECT_GT(told().size(), 10'000U);
  EXPECT_LE(worker_.hub().tracking().metrics_snapshot().keys, 1U);
}

}  // namespace

}  // namespace kindred
