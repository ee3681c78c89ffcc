#include <string>
#include <string_view>

#include "protocol/command/command_table.h"
#include "protocol/command/keyspace_events.h"
#include "server/session/pubsub/key_events.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/like_redis.h"

namespace kindred {

using namespace commands;

namespace {

constexpr std::string_view kChanges = R"(
SET k v
SET k v NX
SET k v XX
SET new v NX
SETNX new v
SETEX k 100 v
SET k 5 PX 100000
GETSET k 6
GET k
INCR k
DECRBY k 2
INCRBYFLOAT k 0.5
INCR k
APPEND k x
SETRANGE k 1 y
SETBIT k 1 1
BITFIELD k SET u8 0 200
MSET a 1 b 2
MSETNX a 1 c 2
MSETNX c 1
SET d 2
BITOP NOT n a
EXPIRE a 100
EXPIRE none 100
PERSIST a
PERSIST a
GETEX a EX 100
GETEX a PERSIST
GETEX a
EXPIRE a -1
COPY b copied
COPY b copied
GETDEL copied
GETDEL copied
DEL b c none
UNLINK d
SETBIT bits 1 1
SETBIT bits 1 1
RENAME bits other
MOVE other 3
SELECT 3
DEL other
)";

class LikeRedisNotificationsTest : public LikeRedisTest {};

TEST_F(LikeRedisNotificationsTest, EventsMatchRedis) {
  redis_->talk(connection_, line("CONFIG SET notify-keyspace-events KEA"));
  worker_.settings().notify_events = *parse_event_classes("KEA");
  session::Session& listener = worker_.connect();
  const int their_listener = redis_->connect();
  redis_->talk(their_listener, line("PSUBSCRIBE __key*__:*"));
  say(listener, "PSUBSCRIBE __key*__:*");
  for (std::string_view lines = kChanges; !lines.empty();) {
    const size_t end = std::min(lines.find('\n'), lines.size());
    const std::string_view text = lines.substr(0, end);
    lines.remove_prefix(std::min(end + 1, lines.size()));
    if (text.empty()) {
      continue;
    }
    compare_bytes(line(text), text);
    worker_.hub().resume();
    const std::string ours = say(listener, "PING");
    EXPECT_EQ(ours, redis_->talk(their_listener, line("PING"), count_replies(ours))) << text;
  }
}

class NotificationsTest : public SessionTest {
 protected:
  void notify(std::string_view letters) {
    worker_.settings().notify_events = *parse_event_classes(letters);
    say(listener_, "PSUBSCRIBE __key*__:*");
  }
  /// Returns the subscriber's new messages, one channel and message per line.
  std::string heard() {
    worker_.hub().resume();
    std::string text;
    resp::ReplyParser parser;
    parser.feed(sent(listener_));
    for (resp::Reply reply; parser.next(reply) == resp::ReplyStatus::kReply;) {
      text += reply.elements[2].text + " " + reply.elements[3].text + "\n";
    }
    return text;
  }

  session::Session& listener_ = worker_.connect();
};

TEST_F(NotificationsTest, AreOffByDefault) {
  notify("");
  say(session_, "SET k v");
  notify("A");
  say(session_, "SET k v");
  EXPECT_EQ(heard(), "") << "neither K nor E";
  notify("Eg");
  say(session_, "SET k v EX 100");
  EXPECT_EQ(heard(), "__keyevent@0__:expire k\n");
}

TEST_F(NotificationsTest, RenameReportsBothKeys) {
  notify("E$g");
  say(session_, "SET k v");
  say(session_, "RENAME k other");
  EXPECT_EQ(heard(),
            "__keyevent@0__:set k\n__keyevent@0__:rename_from k\n"
            "__keyevent@0__:rename_to other\n");
}

TEST_F(NotificationsTest, TheStoresOwnWritesAreReported) {
  notify("E$g");
  const std::string context = parsed(say(session_, "DPUT k \"\" v")).text;
  say(session_, "DDEL k " + context);
  EXPECT_EQ(heard(), "__keyevent@0__:dput k\n__keyevent@0__:ddel k\n");
}

TEST_F(NotificationsTest, StepsOfAWatchedTransactionAreReported) {
  notify("E$g");
  say(session_, "WATCH k");
  static_cast<void>(talk(session_, line("MULTI") + line("SET k 1") + line("SET k 2 NX") +
                                       line("INCR k") + line("EXEC")));
  EXPECT_EQ(heard(), "__keyevent@0__:set k\n__keyevent@0__:incrby k\n");
}

TEST(NotificationsOfUnknownOutcomesTest, AreNotPublished) {
  session::Notifications notifications;
  Outcome unknown;
  unknown.code = OutcomeCode::kNoQuorumWrite;
  unknown.dot = {1, 1};
  Operation operation;
  operation.kind = OpKind::kSet;
  const uint32_t wanted = *parse_event_classes("KEA") | notifications::kWantChangedKeys;
  operation.key.key = "k";
  notifications.note_submitted(wanted, 7, *find_command("set"), operation, {}, 0);
  notifications.note_outcome(wanted, 7, unknown);
  EXPECT_FALSE(notifications.any_in_flight());
  EXPECT_TRUE(notifications.gathered() ==
              (notifications::Changes{{}, {}, {{"k", 0, /*is_settled=*/false}}}))
      << "caches drop it all the same";
  notifications.note_outcome(wanted, 8, unknown);
  EXPECT_TRUE(notifications.gathered().all_keys) << "of a write from before anybody tracked";
}

TEST(EventClasses, ArePrintedAsRedisDoes) {
  EXPECT_EQ(event_classes_text(*parse_event_classes("KEA")), "AKE");
  EXPECT_EQ(event_classes_text(*parse_event_classes("Ex$g")), "g$xE");
  EXPECT_EQ(event_classes_text(*parse_event_classes("g$lshzxetd")), "A");
  EXPECT_EQ(event_classes_text(*parse_event_classes("Knm")), "Kmn");
  EXPECT_EQ(event_classes_text(*parse_event_classes("")), "");
  EXPECT_EQ(parse_event_classes("KEy"), std::nullopt);
}

}  // namespace
}  // namespace kindred
