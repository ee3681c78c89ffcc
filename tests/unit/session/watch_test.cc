#include <string>
#include <string_view>

#include "server/session/procedures/key_access.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/like_redis.h"
#include "tests/unit/session/scripted_service.h"

namespace kindred {
namespace {

// Lines that start with '>' are sent on a second connection.
constexpr std::string_view kWatched = R"(
SET k 1
WATCH k
MULTI
SET k 2
INCR k
GET k
STRLEN k
APPEND k 0
SETBIT k 0 1
GETRANGE k 0 1
EXPIRE k 100
TTL k
PERSIST k
SET k text NX
SET k 5 GET
INCRBY k x
INCR k extra
EXEC
GET k
WATCH k
MULTI
SET k 2
INCR k
GET k
STRLEN k
APPEND k 0
EXPIRE k 100
TTL k
PERSIST k
SET k text NX
SET k 5 GET
INCRBY k x
SETRANGE k 1 abc
INCR k
EXISTS k
TYPE k
PING
ECHO x
CLIENT GETNAME
EXEC
GET k
WATCH k
>SET k other
MULTI
SET k mine
EXEC
GET k
MULTI
SET k mine
EXEC
GET k
WATCH k none
UNWATCH
>SET k other
MULTI
GET k
EXEC
WATCH none
MULTI
SET none 1
DEL none
GET none
EXEC
WATCH none
>SET none 1
>DEL none
MULTI
PING
EXEC
WATCH queue
>RPUSH queue x
>RPOP queue
MULTI
PING
EXEC
SADD members a
WATCH members
>SADD members x
>SREM members x
MULTI
PING
EXEC
WATCH members
>SREM members x
MULTI
SCARD members
EXEC
WATCH k
>SET k again
MULTI
PING
EXEC
WATCH k
MULTI
PING
EXEC
WATCH k
>APPEND k x
DISCARD
MULTI
DISCARD
MULTI
GET k
EXEC
WATCH k
>SET k v
MULTI
FOO
EXEC
MULTI
GET k
EXEC
WATCH k k
MULTI
WATCH k
GET k
EXEC
WATCH
UNWATCH x
UNWATCH
WATCH k
>EXPIRE k 100
MULTI
GET k
EXEC
MULTI
UNWATCH
GET k
EXEC
WATCH k
MULTI
EXEC
SET {t}a 1
SET {t}b 2
WATCH {t}a {t}b
MULTI
INCR {t}a
INCRBY {t}b 10
SET {t}c new
GET {t}a
DEL {t}b
GET {t}b
INCR {t}b
EXEC
GET {t}a
GET {t}b
GET {t}c
WATCH {t}a {t}b
>SET {t}b other
MULTI
SET {t}a mine
EXEC
GET {t}a
WATCH {t}a
>SET {t}b another
MULTI
INCR {t}a
INCR {t}b
GET {t}b
EXEC
GET {t}a
WATCH {t}a {t}b
MULTI
MSET {t}a 5 {t}d 6
MGET {t}a {t}b {t}d {t}none
EXISTS {t}a {t}a {t}none
INCR {t}d
DEL {t}a {t}b {t}none
MGET {t}a {t}d
TOUCH {t}d {t}none
UNLINK {t}d {t}d
EXEC
MGET {t}a {t}b {t}c {t}d
WATCH {t}a
MULTI
MSET {t}c 1 {t}d
DEL {t}c {t}d
EXEC
WATCH {t}a
>MSET {t}a 1 {t}b 2
MULTI
DEL {t}a {t}b
EXEC
MGET {t}a {t}b
)";

// These transactions use keys of one partition and run atomically.
constexpr std::string_view kOfOnePartition = R"(
FLUSHALL
MSET {t}a abc {t}b xyz
MULTI
COPY {t}a {t}c
COPY {t}a {t}b
COPY {t}b {t}c REPLACE
COPY {t}none {t}a
COPY {t}a {t}a
GET {t}c
RENAME {t}c {t}d
GET {t}c
RENAMENX {t}d {t}a
RENAMENX {t}d {t}e
RENAME {t}none {t}a
RENAME {t}a {t}a
RENAMENX {t}a {t}a
MGET {t}a {t}b {t}c {t}d {t}e
BITOP AND {t}x {t}a {t}b {t}none
STRLEN {t}x
BITOP AND {t}x {t}a {t}b
GET {t}x
BITOP OR {t}x {t}a {t}b {t}e
GET {t}x
BITOP XOR {t}y {t}a {t}x {t}none
GET {t}y
BITOP NOT {t}z {t}a
GET {t}z
BITOP OR {t}y {t}none {t}none
EXISTS {t}y
BITOP NOT {t}y {t}none
BITOP NOT {t}y {t}a {t}b
MSETNX {t}m 1 {t}n 2
MSETNX {t}n 3 {t}o 4
MSETNX {t}q 3 {t}q 4
MSETNX {t}q
MGET {t}m {t}n {t}o {t}q
LCS {t}a {t}x
LCS {t}a {t}b LEN
BITCOUNT {t}a
BITPOS {t}a 1
BITFIELD_RO {t}a GET u8 0
BITFIELD {t}a GET u8 0
SETRANGE {t}a -1 x
INCR {t}a
EXPIRE {t}a 100
COPY {t}a {t}w
TTL {t}w
RENAME {t}w {t}v
TTL {t}v
SET {t}v new KEEPTTL
TTL {t}v
PING
GETDEL {t}v
DEL {t}a {t}b {t}v
OBJECT ENCODING {t}m
DUMP {t}none
TYPE {t}m
EXEC
MGET {t}a {t}b {t}c {t}d {t}e {t}m {t}n {t}o {t}q {t}v {t}w {t}x {t}y {t}z
MULTI
SET {t}a 1
DBSIZE
SET {t}new 2
DBSIZE
FLUSHALL
SET {t}a 3
DBSIZE
EXEC
GET {t}a
)";

class LikeRedisWatchTest : public LikeRedisTest {};

TEST_F(LikeRedisWatchTest, TransactionsOfOnePartition) {
  compare(kOfOnePartition);
}

TEST_F(LikeRedisWatchTest, TransactionsOfSeveralPartitions) {
  std::string untagged(kOfOnePartition);
  std::erase(untagged, '{');
  compare(untagged);
}

TEST_F(LikeRedisWatchTest, WholeStoreCommandsSeeTheWritesBeforeThem) {
  compare(R"(
MSET old 1 retyped 2
WATCH old
MULTI
DEL old retyped
RANDOMKEY
DBSIZE
RPUSH retyped e
KEYS *
SADD new m
SCAN 0 COUNT 100 TYPE list
MOVE new 1
DBSIZE
SELECT 1
RANDOMKEY
SET b 1
RENAME new c
KEYS [cn]*
FLUSHDB
INCR a
SELECT 0
INCR b
EXEC
EVAL redis.call('DEL','b');return{redis.call('KEYS','*'),redis.call('DBSIZE')} 0
WATCH a
MULTI
INCR a
FLUSHDB nonsense
FLUSHALL
EVAL redis.call('INCR','a');redis.call('RENAME','a','b') 0
MGET a b
EXEC
MULTI
FLUSHDB
SELECT 1
DBSIZE
FLUSHDB
EXEC
SELECT 0
DBSIZE
)");
  EXPECT_EQ(worker_.hub().stats().whole_store_not_isolated, 4U);
}

TEST_F(LikeRedisWatchTest, WatchedTransactionsOfOnePartition) {
  const size_t exec = kOfOnePartition.find("EXEC");
  compare("WATCH {t}none\n" + std::string(kOfOnePartition.substr(0, exec + 4)) +
          "\nMGET {t}a {t}b {t}c {t}d {t}e {t}m {t}n {t}o {t}q {t}v {t}w {t}x {t}y {t}z");
}

TEST_F(LikeRedisWatchTest, Watched) {
  session::Session& other = worker_.connect();
  const int their_other = redis_->connect();
  for (size_t begin = 0; begin < kWatched.size();) {
    const size_t end = std::min(kWatched.find('\n', begin), kWatched.size());
    const std::string_view text = kWatched.substr(begin, end - begin);
    begin = end + 1;
    worker_.service().set_now_ms(wall_clock_ms());
    if (text.starts_with('>')) {
      const std::string bytes = line(text.substr(1));
      EXPECT_EQ(talk(other, bytes), redis_->talk(their_other, bytes)) << text;
    } else if (!text.empty()) {
      compare_bytes(line(text), text);
    }
  }
}

TEST_F(LikeRedisWatchTest, ExpiryCountsAsAChange) {
  uint64_t now_ms = 1'700'000'000'000;
  worker_.service().set_now_ms(now_ms);
  say(session_, "SET k v PX 50");
  say(session_, "WATCH k");
  worker_.service().set_now_ms(now_ms + 100);
  EXPECT_EQ(talk(session_, line("MULTI") + line("GET k") + line("EXEC")),
            "+OK\r\n+QUEUED\r\n*-1\r\n");
}

class WatchTest : public testing::Test {
 protected:
  std::vector<ScriptedService::Asked>& asked() { return worker_.service().asked(); }
  /// Sends the WATCH command `text` and answers its reads with the value "5".
  void watch(std::string_view text) {
    receive(session_, line(text));
    while (answered_ < asked().size()) {
      worker_.service().answer_value(answered_++, "5");
    }
    worker_.hub().resume();
    EXPECT_EQ(sent(session_), "+OK\r\n");
  }
  void answer(Outcome outcome) { worker_.service().answer(asked().size() - 1, std::move(outcome)); }

  Worker<ScriptedService> worker_;
  session::Session& session_ = worker_.connect();
  size_t answered_ = 0;
};

TEST_F(WatchTest, TheTransactionIsOneOperation) {
  watch("WATCH k");
  receive(session_, line("MULTI") + line("INCR k") + line("GET k") + line("EXEC"));
  ASSERT_EQ(asked().size(), 2U);
  EXPECT_EQ(asked()[1].key, "k");
  EXPECT_EQ(asked()[1].operation.modification, Modification::kProcedure);
  EXPECT_EQ(sent(session_), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
  worker_.service().serve(1);  // the store does not have the value that WATCH saw
  EXPECT_EQ(sent(session_), "*-1\r\n");
  worker_.hub().resume();
  receive(session_, line("PING"));
  EXPECT_EQ(sent(session_), "+PONG\r\n");
}

TEST_F(WatchTest, AnUnknownOutcomeCoversTheWholeTransaction) {
  watch("WATCH k");
  receive(session_, line("MULTI") + line("INCR k") + line("EXEC"));
  static_cast<void>(sent(session_));
  Outcome outcome;
  outcome.code = OutcomeCode::kNoQuorumWrite;
  outcome.needed = 2;
  outcome.seen = 1;
  answer(std::move(outcome));
  EXPECT_TRUE(sent(session_).starts_with("-NOQUORUM write W=2 acked=1"));
  worker_.hub().resume();
  receive(session_, line("PING"));
  EXPECT_EQ(sent(session_), "+PONG\r\n");
}

TEST_F(WatchTest, KeysOfOnePartitionAreOneOperation) {
  watch("WATCH {t}a {t}b");
  receive(session_,
          line("MULTI") + line("SET {t}c 1") + line("INCR {t}b") + line("GET {t}a") + line("EXEC"));
  ASSERT_EQ(asked().size(), 3U);
  EXPECT_EQ(asked()[2].operation.modification, Modification::kProcedure);
  session::ProcedureRequest procedure;
  std::vector<std::string_view> args;
  ASSERT_TRUE(session::decode_procedure(asked()[2].value, &procedure, &args));
  EXPECT_EQ(procedure.watched.size(), 2U);
  EXPECT_EQ(procedure.commands.size(), 3U);
}

TEST_F(WatchTest, WithoutWatchTooKeysOfOnePartitionAreOneOperation) {
  receive(session_, line("MULTI") + line("SET {t}a 1") + line("COPY {t}a {t}b") + line("PING") +
                        line("EXEC"));
  ASSERT_EQ(asked().size(), 1U);
  EXPECT_EQ(asked()[0].operation.modification, Modification::kProcedure);
  Outcome outcome;
  outcome.code = OutcomeCode::kNoReplicas;
  outcome.needed = 2;
  answer(std::move(outcome));
  EXPECT_NE(sent(session_).find("-NOREPLICAS"), std::string::npos);
  worker_.hub().resume();
  receive(session_, line("PING"));
  EXPECT_EQ(sent(session_), "+PONG\r\n");
}

TEST_F(WatchTest, ATransactionThatCannotRunAtomicallyIsRefused) {
  receive(session_, line("MULTI") + line("SET a 1") + line("SCRIPT FLUSH") +
                        line("EVAL return 1 b") + line("EXEC"));
  EXPECT_NE(sent(session_).find("-EXECABORT"), std::string::npos);
  EXPECT_TRUE(asked().empty());
}

TEST_F(WatchTest, ATransactionThatTheLeaderRefusesDoesNotRunKeyByKey) {
  Outcome refused;
  session::ProcedureResult result;
  result.refuse("ERR too large");
  session::encode_procedure_result(result, &refused);
  receive(session_, line("MULTI") + line("SET a 1") + line("SET b 1") + line("EXEC"));
  answer(refused);
  EXPECT_TRUE(sent(session_).ends_with("-ERR too large\r\n"));
  EXPECT_EQ(asked().size(), 1U);
}

TEST_F(WatchTest, ForbiddenCommandsAreExcluded) {
  receive(session_, line("MULTI") + line("SET {t}a 1") + line("GET {t}a") + line("APPEND {t}a 2"));
  auto users = std::make_shared<access::Users>(worker_.hub().users());
  access::User user = users->default_user();
  ASSERT_TRUE(user.apply("-get"));
  users->put(std::move(user));
  worker_.hub().set_users(std::move(users));
  receive(session_, line("EXEC"));
  ASSERT_EQ(asked().size(), 1U);
  session::ProcedureRequest procedure;
  std::vector<std::string_view> args;
  ASSERT_TRUE(session::decode_procedure(asked()[0].value, &procedure, &args));
  ASSERT_EQ(procedure.commands.size(), 2U);
  EXPECT_EQ(procedure.commands[1].spec->id, commands::CommandId::kAppend);
}

TEST_F(WatchTest, OneRequestMayUseManyKeysButNotAnyNumber) {
  watch("WATCH {t}0");
  std::string command = "DEL";
  for (size_t i = 0; i < session::KeyAccess::kKeysMax; ++i) {
    command += " k";
  }
  receive(session_, line("MULTI") + line(command) + line("EXEC"));
  worker_.hub().begin_iteration();
  EXPECT_NE(sent(session_).find("too large to run atomically"), std::string::npos);
}

}  // namespace
}  // namespace kindred
