#include <memory>
#include <string>

#include "protocol/record/hash.h"
#include "replication/base/bytes.h"
#include "replication/types/items.h"
#include "server/session/procedures/procedure_messages.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

namespace kindred {
namespace {

class MultiKeyCommandsTest : public testing::Test {
 protected:
  void ask(std::string_view text) { receive(session_, line(text)); }
  std::vector<ScriptedService::Asked>& asked() { return worker_.service().asked(); }
  void answer_failed(size_t index, OutcomeCode code) {
    Outcome outcome;
    outcome.code = code;
    outcome.needed = 2;
    worker_.service().answer(index, std::move(outcome));
  }
  /// Answers the latest procedure with the reply of its command.
  void answer_procedure(std::string_view reply) {
    session::ProcedureResult result;
    result.commands.push_back({Value::copied(reply)});
    Outcome outcome;
    session::encode_procedure_result(result, &outcome);
    worker_.service().answer(asked().size() - 1, std::move(outcome));
  }

  Worker<ScriptedService> worker_;
  session::Session& session_ = worker_.connect();
};

TEST_F(MultiKeyCommandsTest, SloppyMsetOfAKeyThatIsNamedTwiceWritesItsLastValueAlone) {
  worker_.settings().sloppy_quorum = SloppyQuorum::kYes;
  ask("MSET a 1 b 2 a 3");
  answer_failed(0, OutcomeCode::kNoReplicas);
  asked().clear();
  worker_.hub().begin_iteration();
  worker_.hub().resume();
  ASSERT_EQ(asked().size(), 3U);
  EXPECT_EQ(asked()[0].value, "3");
  EXPECT_EQ(asked()[1].value, "2");
  EXPECT_EQ(asked()[2].value, "3");
}

TEST_F(MultiKeyCommandsTest, AMultiKeyWriteIsOneProcedureAndNeverRunsKeyByKey) {
  for (const std::string_view command : {"MSET a 1 b 2",
                                         "DEL a b",
                                         "UNLINK a b",
                                         "RENAME a b",
                                         "RENAMENX a b",
                                         "COPY a b",
                                         "MOVE a 1",
                                         "SMOVE a b x",
                                         "RPOPLPUSH a b",
                                         "LMOVE a a LEFT RIGHT",
                                         "BRPOPLPUSH a b 0",
                                         "MSETNX a 1 b 2",
                                         "BITOP OR a b c",
                                         "PFMERGE a b",
                                         "SORT a STORE b",
                                         "SUNIONSTORE a b c",
                                         "ZINTERSTORE a 2 b c",
                                         "ZRANGESTORE a b 0 -1",
                                         "GEORADIUS a 0 0 1 km STORE b",
                                         "GEOSEARCHSTORE a b FROMLONLAT 0 0 BYRADIUS 1 km"}) {
    SCOPED_TRACE(command);
    const size_t index = asked().size();
    ask(command);
    ASSERT_EQ(asked().size(), index + 1);
    EXPECT_EQ(asked()[index].operation.modification, Modification::kProcedure);
    answer_failed(index, OutcomeCode::kNoReplicas);
    worker_.hub().resume();
    EXPECT_TRUE(sent(session_).starts_with("-NOREPLICAS "));
    EXPECT_EQ(asked().size(), index + 1);
  }
}

TEST_F(MultiKeyCommandsTest, ABlockedMoveOutlastsFailuresThatApplyNothing) {
  const auto pause = [this] {
    session_.notify_waiter(
        [](session::Waiter& waiter, session::Call& call) { waiter.on_timer(call); });
  };
  ask("BRPOPLPUSH a b 0");
  answer_procedure("$-1\r\n");
  pause();
  ASSERT_EQ(asked().size(), 2U);
  EXPECT_EQ(asked()[1].key, "a");
  EXPECT_TRUE(asked()[1].operation.blocking.has_waited);
  answer_failed(1, OutcomeCode::kKeyInDoubt);
  pause();
  ASSERT_EQ(asked().size(), 3U);
  answer_procedure("$1\r\nx\r\n");
  EXPECT_EQ(sent(session_), "$1\r\nx\r\n");
}

class InMemoryMultiKeyTest : public SessionTest {};

TEST_F(InMemoryMultiKeyTest, MsetnxSetsAllKeysOrNone) {
  EXPECT_EQ(say(session_, "MSETNX a 1 b 2 a 3"), ":1\r\n");
  EXPECT_EQ(say(session_, "MSETNX c 4 b 5"), ":0\r\n");
  EXPECT_EQ(say(session_, "MGET a b c"), "*3\r\n$1\r\n3\r\n$1\r\n2\r\n$-1\r\n");
}

TEST_F(InMemoryMultiKeyTest, DumpAndRestoreRoundTrip) {
  say(session_, "SET a some-value");
  const resp::Reply dump = parsed(say(session_, "DUMP a"));
  EXPECT_EQ(talk(session_, request({"RESTORE", "b", "0", dump.text})), "+OK\r\n");
  EXPECT_EQ(say(session_, "GET b"), "$10\r\nsome-value\r\n");
  EXPECT_EQ(talk(session_, request({"RESTORE", "b", "0", dump.text})),
            "-BUSYKEY Target key name already exists.\r\n");
  EXPECT_EQ(talk(session_, request({"RESTORE", "b", "5000", dump.text, "REPLACE"})), "+OK\r\n");
  EXPECT_EQ(say(session_, "TTL b"), ":5\r\n");
}

/// Builds a DUMP payload in Kindred's own format.
std::string own_payload(uint8_t type, std::string_view contents) {
  std::string payload = "KDmp";
  ByteWriter writer(&payload);
  writer.u8(1);
  writer.u8(type);
  writer.raw(contents);
  writer.u64(record::hash64(payload));
  return payload;
}

TEST_F(InMemoryMultiKeyTest, RestoreTakesPayloadsInKindredsOwnFormat) {
  EXPECT_EQ(talk(session_, request({"RESTORE", "a", "0", own_payload(kTypeString, "value")})),
            "+OK\r\n");
  EXPECT_EQ(say(session_, "GET a"), "$5\r\nvalue\r\n");
  types::ItemWriter fields;
  fields.add("name");
  fields.add("Ann");
  EXPECT_EQ(talk(session_, request({"RESTORE", "h", "0", own_payload(kTypeHash, fields.bytes())})),
            "+OK\r\n");
  EXPECT_EQ(say(session_, "HGETALL h"), "*2\r\n$4\r\nname\r\n$3\r\nAnn\r\n");
}

TEST_F(InMemoryMultiKeyTest, RestoreTakesNoAlteredPayload) {
  say(session_, "SET a some-value");
  const std::string whole = parsed(say(session_, "DUMP a")).text;
  for (size_t i = 0; i < whole.size(); ++i) {
    std::string altered = whole;
    altered[i] = static_cast<char>(altered[i] ^ 1);
    EXPECT_EQ(talk(session_, request({"RESTORE", "b", "0", altered})),
              "-ERR DUMP payload version or checksum are wrong\r\n");
    EXPECT_EQ(talk(session_, request({"RESTORE", "b", "0", whole.substr(0, i)})),
              "-ERR DUMP payload version or checksum are wrong\r\n");
  }
}

TEST_F(InMemoryMultiKeyTest, LcsRefusesWhatWouldHoldUpTheNode) {
  say(session_, "SETRANGE a 9999 x");
  say(session_, "SETRANGE b 9999 x");
  EXPECT_EQ(say(session_, "LCS a b LEN"),
            "-" + std::string(session::kRequestTooLargeError) + "\r\n");
}

}  // namespace
}  // namespace kindred
