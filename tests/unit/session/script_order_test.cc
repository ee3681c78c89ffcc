#include <gmock/gmock.h>

#include <map>

#include "protocol/command/command_table.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Which commands of one connection overlap with its scripts. The node answers when it is told to.

namespace kindred {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

std::string script_on(const std::string& key, const std::string& then = "") {
  return request({"EVAL", "redis.call('INCR', KEYS[1]) " + then, "1", key});
}

class ScriptOrderTest : public testing::Test {
 protected:
  /// What the node was asked since the last call, such as "read a", once all is still.
  std::vector<std::string> news() {
    do {
      worker_.hub().begin_turn();
      worker_.hub().resume();
    } while (worker_.hub().any_yields());
    std::vector<std::string> found;
    for (const auto& asked = worker_.service().asked(); seen_ < asked.size(); ++seen_) {
      const bool reads = asked[seen_].operation.kind == OpKind::kRead;
      found.push_back((reads ? "read " : "write ") + asked[seen_].key);
      last_asked_[found.back()] = seen_;
    }
    return found;
  }
  std::vector<std::string> after_read(const std::string& key) {
    worker_.service().answer_value(last_asked_.at("read " + key), "1");
    return news();
  }
  /// The script ends by an error.
  std::vector<std::string> after_write(const std::string& key) {
    worker_.service().answer(last_asked_.at("write " + key), failure(OutcomeCode::kNoQuorumWrite));
    return news();
  }
  /// The script has to begin again.
  std::vector<std::string> after_conflict(const std::string& key) {
    worker_.service().answer(last_asked_.at("write " + key));
    return news();
  }
  /// A script on the key has run, and waits for its write.
  void begin_write(const std::string& key) {
    receive(session_, script_on(key));
    ASSERT_THAT(news(), ElementsAre("read " + key));
    ASSERT_THAT(after_read(key), ElementsAre("write " + key));
  }

  Worker<ScriptedService> worker_;
  Session& session_ = worker_.connect();
  size_t seen_ = 0;
  std::map<std::string, size_t> last_asked_;
};

/// A script on "a" waits for its wave.
class ScriptInWaveTest : public ScriptOrderTest {
 protected:
  void SetUp() override {
    begin_write("a");  // now it is known to write
    after_write("a");
    ScriptWaves& waves = worker_.hub().scripts().waves();
    waves.note_busy({}, worker_.service().mono_ms());
    for (uint64_t client = 0; client < 50; ++client) {
      ASSERT_FALSE(waves.waits(client, client, worker_.service().mono_ms()));
    }
    worker_.service().pass_ms(ScriptWaves::kPeriodMs);
    waves.note_busy({.reads = 3000}, worker_.service().mono_ms());
    receive(session_, script_on("a"));
    ASSERT_THAT(news_after_ms(0), IsEmpty());
  }
  std::vector<std::string> news_after_ms(uint64_t ms) {
    worker_.service().pass_ms(ms);
    if (worker_.hub().next_wait_ms().value_or(UINT64_MAX) <= worker_.service().mono_ms()) {
      worker_.hub().look_at_waits();
    }
    return news();
  }
};

TEST_F(ScriptInWaveTest, ItBeginsWithThoseThatCameMeanwhile) {
  receive(worker_.connect(), script_on("b"));
  EXPECT_THAT(news_after_ms(ScriptWaves::kGapMs - 1), IsEmpty());
  EXPECT_THAT(news_after_ms(1), ElementsAre("read a", "read b"));
  EXPECT_EQ(worker_.hub().stats().scripts_in_waves, 2U);
}

TEST_F(ScriptInWaveTest, ItHoldsUpNoCommandOfItsConnection) {
  receive(session_, line("GET b"));
  EXPECT_THAT(news_after_ms(0), ElementsAre("read a"));
}

TEST_F(ScriptInWaveTest, ItHoldsUpNoScriptOnItsKey) {
  receive(worker_.connect(), script_on("a"));
  EXPECT_THAT(news_after_ms(0), ElementsAre("read a"));
}

TEST_F(ScriptOrderTest, OtherKeysGoOnOnceItHasRun) {
  receive(session_, script_on("a") + line("GET b") + script_on("c"));
  EXPECT_THAT(news(), ElementsAre("read a")) << "nobody knows yet what it touches";
  EXPECT_THAT(after_read("a"), ElementsAre("write a", "read b", "read c"));
  EXPECT_THAT(after_read("c"), ElementsAre("write c"));
  after_write("c");
  after_read("b");
  EXPECT_EQ(sent(session_), "") << "replies keep their order";
  after_write("a");
  EXPECT_THAT(sent(session_), testing::MatchesRegex("-NOQUORUM.*\\$1\r\n1\r\n-NOQUORUM.*"));
}

TEST_F(ScriptOrderTest, ItsKeyWaitsAlsoWhileItBeginsAgain) {
  begin_write("a");
  receive(session_, line("GET a"));
  EXPECT_THAT(news(), IsEmpty());
  EXPECT_THAT(after_conflict("a"), ElementsAre("read a"));
  EXPECT_THAT(after_read("a"), ElementsAre("write a"));
  EXPECT_THAT(after_write("a"), ElementsAre("read a"));
}

TEST_F(ScriptOrderTest, NothingNewBeginsWhileItRunsAgain) {
  begin_write("a");
  after_conflict("a");
  receive(session_, line("GET b"));
  EXPECT_THAT(news(), IsEmpty());
  EXPECT_THAT(after_read("a"), ElementsAre("write a", "read b"));
}

TEST_F(ScriptOrderTest, ItWaitsForAPlainCommandOnItsKey) {
  receive(session_, line("GET a") + script_on("a"));
  EXPECT_THAT(news(), ElementsAre("read a"));
  EXPECT_THAT(after_read("a"), ElementsAre("read a"));
}

TEST_F(ScriptOrderTest, CommandsWithoutAKeyOrWithSeveralWait) {
  for (const char* command : {"SELECT 0", "MGET b c", "PING"}) {
    begin_write("a");
    receive(session_, line(command));
    EXPECT_THAT(news(), IsEmpty()) << command;
    EXPECT_EQ(session_.in_flight(), 1U) << command;
    for (const std::string& read : after_write("a")) {
      after_read(read.substr(5));
    }
  }
}

TEST_F(ScriptOrderTest, AKeyThatItMadeUpIsWaitedFor) {
  receive(session_, script_on("{t}a", "redis.call('INCR', '{t}b')") + line("GET {t}b"));
  news();
  EXPECT_THAT(after_read("{t}a"), ElementsAre("read {t}b"));
  EXPECT_THAT(after_read("{t}b"), ElementsAre("write {t}b"));
  EXPECT_THAT(after_write("{t}b"), ElementsAre("read {t}b"));
}

TEST_F(ScriptOrderTest, OneThatReachesFurtherBeginsAgainBehindTheOthers) {
  for (const char* further :
       {"redis.call('GET', '{t}a')", "redis.call('GET', 'elsewhere')", "redis.call('DBSIZE')",
        "redis.call('PUBLISH', 'news', 1)", "redis.call('SELECT', 1) redis.call('GET', KEYS[1])"}) {
    Session& client = worker_.connect();
    const std::string tag = "{t}" + std::to_string(seen_);
    receive(client, line("SET {t}a 1") + script_on(tag, further));
    EXPECT_THAT(news(), ElementsAre("write {t}a", "read " + tag)) << further;
    EXPECT_THAT(after_read(tag), IsEmpty()) << further;
    EXPECT_THAT(after_write("{t}a"), ElementsAre("read " + tag)) << further;
  }
}

TEST_F(ScriptOrderTest, OneThatWaitsForItsConnectionKeepsNobodyElseWaiting) {
  receive(session_, line("GET a") + script_on("b", "redis.call('GET', 'a')"));
  news();
  after_read("b");
  receive(worker_.connect(), script_on("b"));
  EXPECT_THAT(news(), ElementsAre("read b"));
}

TEST_F(ScriptOrderTest, ThoseInLineBehindOneThatRunsApartWaitForIt) {
  receive(session_, request({"EVAL", "redis.call('GET', 'b')", "1", "a"}) + script_on("a"));
  news();
  EXPECT_EQ(session_.in_flight(), 2U);
  EXPECT_THAT(after_read("a"), ElementsAre("read b"));
  EXPECT_THAT(after_read("b"), ElementsAre("read a"));
}

TEST_F(ScriptOrderTest, ClientsTakeTurnsAtAKey) {
  Session& other = worker_.connect();
  begin_write("a");
  receive(session_, script_on("a") + script_on("a"));
  // It only reads, so it shares no write.
  receive(other, request({"EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "a"}));
  EXPECT_THAT(after_write("a"), ElementsAre("read a"));
  after_read("a");
  EXPECT_EQ(sent(other), "$1\r\n1\r\n");
}

TEST_F(ScriptOrderTest, TheTimeBehindItsOwnClientsScriptsDoesNotCount) {
  // The first takes several turns, so it shares its write with no other.
  receive(session_, script_on("a", "for i = 1, 1e7 do end") + script_on("a"));
  news();
  EXPECT_EQ(worker_.hub().scripts().running().size(), 1U) << "SCRIPT KILL spares the second";
  worker_.service().pass_ms(6000);
  EXPECT_THAT(after_read("a"), ElementsAre("write a"));
  ASSERT_THAT(after_write("a"), ElementsAre("read a")) << "it has kept its place in the line";
  after_read("a");
  EXPECT_THAT(after_conflict("a"), ElementsAre("read a")) << "its patience is its own";
}

TEST_F(ScriptOrderTest, AMessageWaitsForTheWriteBeforeIt) {
  begin_write("a");
  receive(session_, line("SPUBLISH news done"));
  news();
  EXPECT_EQ(session_.in_flight(), 1U);
}

TEST_F(ScriptOrderTest, NobodyIsToldOfAWriteThatFails) {
  ScriptedService& node = worker_.service();
  receive(session_, script_on("a", "redis.call('PUBLISH', 'news', 'done')"));
  news();
  after_read("a");
  ASSERT_EQ(node.other_tokens().size(), 1U) << "it asks how many listen";
  node.client().keys_done(node.other_tokens().back(), {});
  ASSERT_THAT(news(), ElementsAre("write a"));
  after_write("a");
  EXPECT_THAT(node.spread_messages(), IsEmpty());
}

TEST_F(ScriptOrderTest, EachRunHasTheTimeOfItsBegin) {
  const std::string script =
      "local now = redis.call('TIME')[1] if now == '1000' then redis.call('INCR', KEYS[1]) end "
      "return now";
  worker_.service().set_now_ms(1'000'000);
  receive(session_, request({"EVAL", script, "1", "a"}));
  news();
  ASSERT_THAT(after_read("a"), ElementsAre("write a"));
  worker_.service().pass_ms(2000);
  after_conflict("a");
  after_read("a");
  EXPECT_EQ(sent(session_), "$4\r\n1002\r\n");
}

TEST_F(ScriptOrderTest, ItSharesNoReadFromBeforeItsClientsWrite) {
  const std::string get = request({"EVAL", "return redis.call('GET', KEYS[1])", "1", "a"});
  const std::string apart = "redis.call('SET', 'b', 1) return redis.call('SET', KEYS[1], 2)";
  Session& other = worker_.connect();
  receive(session_, request({"EVAL", apart, "1", "a"}));
  receive(other, get);
  receive(session_, get);
  news();
  EXPECT_THAT(after_read("a"), ElementsAre("write b", "read a"));
  worker_.service().answer(last_asked_.at("write b"));
  EXPECT_THAT(news(), ElementsAre("write a"));
  worker_.service().answer(last_asked_.at("write a"));
  news();
  EXPECT_THAT(after_read("a"), ElementsAre("read a")) << "what the other read is too old";
}

TEST_F(ScriptOrderTest, ItsClientIsNotRefusedBecauseItIsSlow) {
  begin_write("{t}a");
  worker_.hub().scripts().busy().push_back({session_.info().id, 0, session_.key("t").partition});
  receive(session_, line("GET {t}b"));
  EXPECT_EQ(session_.in_flight(), 1U);
}

TEST_F(ScriptOrderTest, ThoseInLineHeedAPause) {
  begin_write("a");
  receive(session_, script_on("a") + script_on("a"));
  worker_.hub().pause(1000, /*only_writes=*/true);
  EXPECT_THAT(after_write("a"), IsEmpty());
  worker_.hub().end_pause();
  EXPECT_THAT(news(), ElementsAre("read a"));
}

TEST_F(ScriptOrderTest, ThoseInLineEndWithTheirClientAlsoInAPause) {
  begin_write("a");
  receive(session_, script_on("a") + script_on("a"));
  worker_.hub().pause(1000, /*only_writes=*/true);
  after_write("a");
  worker_.hub().close(session_.id());
  EXPECT_THAT(news(), IsEmpty());
  EXPECT_FALSE(worker_.hub().any_unfinished());
}

TEST_F(ScriptOrderTest, ThoseInLineAreRefusedOnceTheNodeStops) {
  begin_write("a");
  receive(session_, script_on("a"));
  worker_.hub().start_stop();
  EXPECT_THAT(after_write("a"), IsEmpty());
  EXPECT_THAT(sent(session_), testing::HasSubstr("-TRYAGAIN the node is stopping"));
}

TEST_F(ScriptOrderTest, InALongLineEachClientHasOnePlace) {
  for (int i = 0; i < 300; ++i) {
    receive(worker_.connect(), script_on("a"));
  }
  receive(session_, script_on("a") + script_on("a"));
  EXPECT_EQ(session_.in_flight(), 1U);
}

TEST_F(ScriptOrderTest, WaitIsAboutTheLaterWriteThoughItRunsAgain) {
  begin_write("a");
  receive(session_, script_on("b"));
  news();
  after_conflict("a");
  after_read("b");
  EXPECT_THAT(after_read("a"), ElementsAre("write a"));
  EXPECT_EQ(session_.last_written_key(), "b");
}

TEST_F(ScriptOrderTest, NothingFollowsItOnceKeysMayHaveMoved) {
  begin_write("a");
  worker_.service().renew_document();
  receive(session_, line("GET b"));
  EXPECT_THAT(news(), IsEmpty());
  EXPECT_THAT(after_write("a"), ElementsAre("read b"));
}

TEST_F(ScriptOrderTest, ItsCopyOfTheArgumentsCountsAsTheClientsMemory) {
  const std::string script = script_on("a", "--" + std::string(8000, 'x'));
  receive(session_, script);
  const size_t with_one = session_.memory_bytes();
  receive(session_, script);
  EXPECT_GT(session_.memory_bytes(), with_one + 8000);
}

// Session::reach_of() takes these for commands on one key otherwise.
TEST(ScriptOrder, CommandsWhoseKeysAreNotAtFixedPlacesWaitForAll) {
  for (const CommandSpec* spec : all_commands()) {
    const KeyPositions& keys = spec->keys;
    if (keys.count_at != 0 || keys.store_from != 0 || keys.are_streams) {
      EXPECT_TRUE(spec->waits_for_all || keys.first != keys.last) << spec->name;
    }
  }
}

}  // namespace
}  // namespace kindred
