#include <gmock/gmock.h>

#include "server/session/clients/admission_gate.h"
#include "tests/unit/session/harness.h"
#include "tests/unit/session/scripted_service.h"

// Tests client input and output limits, memory accounting and disconnection.

namespace kindred {

using namespace session;

namespace {

using testing::HasSubstr;

std::string repeated(std::string_view text, size_t count) {
  std::string all;
  for (size_t i = 0; i < count; ++i) {
    all += text;
  }
  return all;
}

class LimitsTest : public SessionTest {
 protected:
  SessionHub& hub() { return worker_.hub(); }
  /// Runs event loop iterations until no session can make progress, and returns their number.
  int let_run() {
    hub().resume();
    int turns = 1;
    for (; hub().any_yields(); ++turns) {
      hub().begin_iteration();
      hub().resume();
    }
    return turns;
  }
  /// Returns how many event loop iterations `input` takes if it arrives all at once.
  int turns_to_run(std::string_view input) {
    std::ranges::copy(input, session_.writable(input.size()).data());
    session_.commit(input.size());
    session_.process();
    return let_run();
  }
  /// Sends `bytes` without reading replies, as many pipelining clients do. Stops if the session
  /// closes.
  void send_ahead(Session& session, std::string_view bytes) {
    while (!bytes.empty() && !session.wants_close()) {
      ASSERT_TRUE(session.wants_read());
      const std::span<char> room = session.writable(16 * 1024);
      const size_t size = std::min(room.size(), bytes.size());
      std::copy_n(bytes.data(), size, room.data());
      session.commit(size);
      bytes.remove_prefix(size);
      session.process();
      let_run();
      peak_bytes_ = std::max(peak_bytes_, session.memory_bytes());
    }
  }
  /// Drains all replies and returns their total size in bytes.
  size_t take_all(Session& session) {
    size_t taken = 0;
    while (!session.output().empty()) {
      taken += sent(session).size();
      let_run();
    }
    return taken;
  }

  size_t peak_bytes_ = 0;
};

TEST_F(LimitsTest, OutputIsLimitedBeforeAuth) {
  worker_.set_password("secret");
  Session& stranger = worker_.connect();
  send_ahead(stranger, repeated("PING\r\n", 1000));
  EXPECT_FALSE(stranger.wants_close()) << "34,000 bytes";
  send_ahead(stranger, repeated("PING\r\n", 1000));
  EXPECT_TRUE(stranger.wants_close());
  EXPECT_EQ(stranger.output(), "");
  EXPECT_THAT(std::string(stranger.lifecycle().close_reason()),
              HasSubstr("has not logged in may leave 65536"));
}

TEST_F(LimitsTest, InFlightOutputCountsBeforeAuth) {
  worker_.set_password("secret");
  Session& stranger = worker_.connect();
  for (int i = 0; i < 10; ++i) {
    send_ahead(stranger, repeated("PING\r\n", 1000));
    take_all(stranger);
    stranger.note_undelivered(0);
  }
  EXPECT_FALSE(stranger.wants_close()) << "it reads";
  stranger.note_undelivered(65'537);
  EXPECT_TRUE(stranger.wants_close());

  Session& client = worker_.connect();
  say(client, "AUTH secret");
  client.note_undelivered(10'000'000);
  EXPECT_FALSE(client.wants_close());
  session_.note_undelivered(10'000'000);
  EXPECT_FALSE(session_.wants_close()) << "it came when no password was needed";
}

TEST_F(LimitsTest, AClientMaySendAllBeforeItReadsAny) {
  constexpr size_t kCommands = 300'000;
  const std::string key(100, 'k');
  say(session_, "SET " + key + " " + std::string(20, 'v'));
  send_ahead(session_, repeated(line("GET " + key), kCommands));
  const size_t reply_bytes = std::string_view("$20\r\n\r\n").size() + 20;
  EXPECT_LT(peak_bytes_, 5 * kCommands * reply_bytes) << "small replies wait as they are sent";
  EXPECT_EQ(take_all(session_), kCommands * reply_bytes);
  session_.shrink_idle();
  EXPECT_LT(session_.memory_bytes(), 64U * 1024) << "memory is given back";
}

TEST_F(LimitsTest, IfRepliesAreLargeTheCommandsWait) {
  constexpr size_t kCommands = 20'000;
  const std::string value(100'000, 'v');
  talk(session_, request({"SET", "k", value}));
  send_ahead(session_, repeated(line("GET k"), kCommands));
  EXPECT_LT(peak_bytes_, 8U << 20) << "of replies of 2 GB";
  EXPECT_EQ(take_all(session_),
            kCommands * (value.size() + std::string_view("$100000\r\n\r\n").size()));
}

TEST_F(LimitsTest, CommandsAlsoWaitUnderALimitAsHighAsTheDefault) {
  worker_.settings().output_limit = {size_t{2} << 30, 0, 0};
  talk(session_, request({"SET", "k", std::string(100'000, 'v')}));
  send_ahead(session_, repeated(line("GET k"), 500));
  EXPECT_FALSE(session_.wants_close());
  EXPECT_LT(peak_bytes_, 8U << 20) << "of replies of 50 MB";
}

TEST_F(LimitsTest, AValueThatIsSentWithoutACopyCountsAsUnread) {
  worker_.settings().output_limit = {3 << 20, 0, 0};
  talk(session_, request({"SET", "k", std::string(4 << 20, 'v')}));
  receive(session_, line("GET k"));
  EXPECT_TRUE(session_.lifecycle().killed());
}

TEST_F(LimitsTest, CommandsThatWaitAreBounded) {
  talk(session_, request({"SET", "k", std::string(4 << 20, 'v')}));
  worker_.settings().request_limits.query_buffer_limit = 3 << 20;
  const std::string pipeline = repeated(line("GET k"), 4000);
  while (!session_.wants_close()) {
    ASSERT_LT(session_.reader().buffered_bytes(), 4U << 20);
    send_ahead(session_, pipeline);
  }
  EXPECT_THAT(std::string(session_.lifecycle().close_reason()),
              HasSubstr("client-query-buffer-limit is 3145728"));
}

TEST_F(LimitsTest, TheExceededLimitIsLogged) {
  const auto reason_after = [this](const std::string& bytes) {
    Session& session = worker_.connect();
    send_ahead(session, bytes);
    return std::string(session.lifecycle().close_reason());
  };
  EXPECT_EQ(reason_after("*1\r\n$536870913\r\n"),
            "127.0.0.1:50000 (id 2, user default): ERR Protocol error: invalid bulk length: an "
            "argument of 536870913 bytes; proto-max-bulk-len is 536870912");
  for (const char* malformed : {"*1\r\n$-1\r\n", "*1\r\n$x\r\n"}) {
    EXPECT_THAT(reason_after(malformed), testing::EndsWith("invalid bulk length"));
  }
  worker_.settings().request_limits.query_buffer_limit = 100;
  EXPECT_THAT(reason_after(request({"ECHO", std::string(100, 'x')})),
              HasSubstr("user default): a request is too long; client-query-buffer-limit is 100"));
}

TEST_F(LimitsTest, AConfiguredOutputLimitDisconnects) {
  worker_.settings().output_limit = {3 << 20, 0, 0};
  talk(session_, request({"SET", "k", std::string(100'000, 'v')}));
  send_ahead(session_, repeated(line("GET k"), 25));
  EXPECT_FALSE(session_.wants_close());
  send_ahead(session_, repeated(line("GET k"), 10));
  EXPECT_TRUE(session_.wants_close());
  EXPECT_THAT(std::string(session_.lifecycle().close_reason()),
              HasSubstr("127.0.0.1:50000 (id 1, user default): 32"));
  EXPECT_THAT(std::string(session_.lifecycle().close_reason()),
              HasSubstr("client-output-buffer-limit is normal 3145728 0 0"));
}

TEST_F(LimitsTest, ALongPipelineYields) {
  constexpr uint64_t kCommands = 50'000;
  talk(session_, request({"SET", "k", std::string(4 << 20, 'v')}));
  send_ahead(session_, line("GET k") + repeated(line("INCR n"), kCommands));
  const uint64_t before = hub().stats().commands_processed;
  sent(session_);
  hub().resume();
  EXPECT_GT(hub().stats().commands_processed, before);
  EXPECT_LT(hub().stats().commands_processed, before + 2000);
  EXPECT_TRUE(hub().any_yields());
  let_run();
  EXPECT_EQ(hub().stats().commands_processed, before + kCommands);
}

TEST_F(LimitsTest, SlowCommandsYieldEarlier) {
  worker_.service().set_step_ms(1);
  const std::string commands = repeated(line("COMMAND COUNT"), 200);
  for (const std::string& input : {commands, line("MULTI") + commands + line("EXEC")}) {
    const uint64_t before = hub().stats().commands_processed;
    EXPECT_GT(turns_to_run(input), 5);
    EXPECT_GE(hub().stats().commands_processed, before + 200);
  }
}

TEST_F(LimitsTest, ACommandThatTriesManyKeysYields) {
  constexpr int kRounds = 4;
  std::vector<std::string> words = {"LMPOP", std::to_string(kRounds * kPartsMax)};
  for (size_t key = 0; key < kRounds * kPartsMax; ++key) {
    words.push_back("k" + std::to_string(key));
  }
  words.emplace_back("LEFT");
  EXPECT_GE(turns_to_run(request(words)), kRounds);
  EXPECT_EQ(talk(session_, line("PING")), "*-1\r\n+PONG\r\n");
}

TEST_F(LimitsTest, AHalfClosedClientGetsAllReplies) {
  const std::string value(700'000, 'v');
  talk(session_, request({"SET", "k", value}));
  receive(session_, repeated(line("GET k"), 5) + "*2\r\n$3\r\nGET\r\n$1\r\n");
  session_.end_input();
  EXPECT_FALSE(session_.wants_read());
  EXPECT_FALSE(session_.wants_close());
  EXPECT_EQ(take_all(session_), 5 * (value.size() + std::string_view("$700000\r\n\r\n").size()));
  EXPECT_TRUE(session_.wants_close());
  EXPECT_EQ(session_.lifecycle().close_reason(), "") << "no news for the log";
}

TEST(EndOfInputTest, WaitsForPendingReplies) {
  Worker<ScriptedService> worker;
  Session& session = worker.connect();
  receive(session, line("INCR n") + line("GET n") + line("PING"));
  session.end_input();
  EXPECT_FALSE(session.wants_close());
  Outcome counted;
  counted.integer = 1;
  worker.service().answer(0, counted);
  worker.hub().resume();
  ASSERT_EQ(worker.service().asked().size(), 2U) << "what waited for it runs, too";
  EXPECT_FALSE(session.wants_close());
  worker.service().answer_value(1, "1");
  worker.hub().resume();
  EXPECT_EQ(sent(session), ":1\r\n$1\r\n1\r\n+PONG\r\n");
  EXPECT_TRUE(session.wants_close());
}

TEST_F(LimitsTest, AHalfClosedSubscriberIsDisconnected) {
  receive(session_, line("SUBSCRIBE news"));
  session_.end_input();
  EXPECT_THAT(sent(session_), HasSubstr("subscribe"));
  EXPECT_TRUE(session_.wants_close());
}

TEST_F(LimitsTest, AHalfClosedClientThatNeverReadsIsDisconnected) {
  const uint64_t now_ms = 1'700'000'000'000;
  receive(session_, line("PING"));
  session_.end_input();
  session_.hub().sessions().schedule_maintenance(session_);
  worker_.service().set_now_ms(now_ms + 60'000);
  hub().fire_timers();
  EXPECT_FALSE(session_.lifecycle().killed());
  worker_.service().set_now_ms(now_ms + 60'001);
  session_.run_maintenance();
  EXPECT_TRUE(session_.lifecycle().killed());
}

TEST_F(LimitsTest, SubscriptionsCountAsClientMemory) {
  const size_t before = session_.memory_bytes();
  for (int i = 0; i < 1000; ++i) {
    say(session_, "SUBSCRIBE " + std::string(1000, 'c') + std::to_string(i));
  }
  EXPECT_GT(session_.memory_bytes(), before + 2'000'000);
  say(session_, "UNSUBSCRIBE");
  session_.shrink_idle();
  EXPECT_LT(session_.memory_bytes(), before + 64'000);
}

TEST_F(LimitsTest, TheLargestClientIsEvicted) {
  Session& small = worker_.connect();
  Session& large = worker_.connect();
  Session& protected_one = worker_.connect();
  say(protected_one, "CLIENT NO-EVICT ON");
  const std::string value(1 << 20, 'v');
  talk(session_, request({"SET", "k", value}));
  session_.shrink_idle();
  receive(small, line("GET k"));
  receive(large, line("GET k") + line("GET k"));
  receive(protected_one, repeated(line("GET k"), 2) + request({"SET", "a", value + value}));
  for (Session* session : {&session_, &small, &large, &protected_one}) {
    hub().gate().settle(*session);
  }
  hub().gate().evict_clients();
  EXPECT_FALSE(large.lifecycle().killed()) << "there is no limit";
  const size_t all = small.memory_bytes() + large.memory_bytes() + protected_one.memory_bytes() +
                     session_.memory_bytes();
  worker_.settings().client_bytes_max = all;
  hub().gate().evict_clients();
  EXPECT_FALSE(large.lifecycle().killed()) << "they are within it";
  worker_.settings().client_bytes_max = all - 1;
  hub().gate().evict_clients();
  EXPECT_TRUE(large.lifecycle().killed());
  EXPECT_FALSE(small.lifecycle().killed());
  EXPECT_FALSE(protected_one.lifecycle().killed());
  EXPECT_THAT(std::string(large.lifecycle().close_reason()),
              HasSubstr("were over maxmemory-clients, " + std::to_string(all - 1)));
  EXPECT_EQ(hub().stats().evicted_clients, 1U);
  worker_.settings().client_bytes_max = 1;
  hub().gate().evict_clients();
  EXPECT_TRUE(small.lifecycle().killed() && session_.lifecycle().killed());
  EXPECT_FALSE(protected_one.lifecycle().killed());
}

TEST_F(LimitsTest, LargeArgumentsWaitForMemory) {
  worker_.settings().request_bytes_max = 90'000;
  const std::string set = request({"SET", "k", std::string(30'000, 'v')});
  std::vector<Session*> senders;
  for (int i = 0; i < 5; ++i) {
    senders.push_back(&worker_.connect());
    receive(*senders.back(), set.substr(0, 50));
    EXPECT_EQ(senders.back()->wants_read(), i < 3);
  }
  EXPECT_EQ(say(session_, "SET small v"), "+OK\r\n");
  receive(session_, request({"GET", "missing"}));
  let_run();
  EXPECT_EQ(sent(session_), "$-1\r\n") << "a single command passes the stalled clients";
  hub().gate().settle(session_);

  EXPECT_EQ(talk(*senders[0], set.substr(50)), "+OK\r\n");
  hub().gate().settle(*senders[0]);
  let_run();
  EXPECT_TRUE(senders[3]->wants_read());
  EXPECT_FALSE(senders[4]->wants_read());

  worker_.service().set_now_ms(hub().service().mono_ms() + AdmissionGate::kPatienceMs);
  let_run();
  EXPECT_EQ(talk(*senders[4], set.substr(50)), "+OK\r\n") << "stalled clients stop counting";
}

TEST_F(LimitsTest, WritesWaitForTheStorageQueueWhileItMoves) {
  worker_.settings().storage_queue_bytes_max = 1;
  hub().counters().storage_queue_bytes = 2;
  EXPECT_EQ(say(session_, "SET k v"), "");
  EXPECT_EQ(say(worker_.connect(), "GET k"), "$-1\r\n");
  hub().counters().storage_queue_bytes = 0;
  let_run();
  EXPECT_EQ(sent(session_), "+OK\r\n");

  hub().counters().storage_queue_bytes = 2;
  EXPECT_EQ(say(session_, "SET k w"), "");
  worker_.service().set_now_ms(hub().service().mono_ms() + 5000);
  hub().counters().storage_progress_ms = hub().service().mono_ms();
  let_run();
  EXPECT_EQ(sent(session_), "");
  worker_.service().set_now_ms(hub().service().mono_ms() + worker_.settings().request_timeout_ms);
  let_run();
  EXPECT_THAT(sent(session_), HasSubstr("-TRYAGAIN"));
}

TEST(EvictionTest, PicksTheLargestClientAcrossWorkers) {
  SessionSettings settings;
  SharedCounters counters;
  SessionHub here(settings, counters, 1);
  SessionHub there(settings, counters, 2);
  InMemoryService service_here(here);
  InMemoryService service_there(there);
  here.attach(service_here);
  there.attach(service_there);
  Session& small = *here.open("127.0.0.1:1", "127.0.0.1:6379", 1);
  Session& large = *there.open("127.0.0.1:2", "127.0.0.1:6379", 2);
  talk(small, request({"SET", "k", std::string(200'000, 'v')}));
  talk(large, request({"SET", "k", std::string(1'000'000, 'v')}));
  here.gate().settle(small);
  there.gate().settle(large);
  settings.client_bytes_max = large.memory_bytes();
  here.gate().evict_clients();
  EXPECT_FALSE(small.lifecycle().killed());
  EXPECT_FALSE(large.lifecycle().killed()) << "it is the other worker's to let it go";
  there.gate().evict_clients();
  EXPECT_TRUE(large.lifecycle().killed());
  here.gate().evict_clients();
  EXPECT_FALSE(small.lifecycle().killed()) << "now there is room";
}

TEST(ClientMemoryTest, SumsAndKnowsTheLargestClass) {
  ClientMemory memory;
  EXPECT_EQ(memory.largest_class(), 0U);
  memory.change({}, {1000, true});
  EXPECT_EQ(memory.largest_class(), ClientMemory::size_class(1000));
  memory.change({}, {1 << 20, false});
  EXPECT_EQ(memory.largest_class(), ClientMemory::size_class(1000)) << "that one may not go";
  memory.change({1000, true}, {2 << 20, true});
  EXPECT_EQ(memory.largest_class(), ClientMemory::size_class(2 << 20));
  EXPECT_EQ(memory.bytes(), 3U << 20);
  memory.change({2 << 20, true}, {});
  memory.change({1 << 20, false}, {});
  EXPECT_EQ(memory.bytes(), 0U);
  EXPECT_EQ(memory.largest_class(), 0U);
}

TEST(InputQueueTest, PreservesOrderAndReleasesMemory) {
  InputQueue queue;
  std::string put;
  std::string taken;
  for (size_t i = 0; put.size() < 1'000'000; ++i) {
    std::string piece = std::to_string(i * 7919);
    std::string_view rest = piece;
    while (!rest.empty()) {
      const std::span<char> room = queue.writable();
      const size_t size = std::min(room.size(), rest.size());
      std::copy_n(rest.data(), size, room.data());
      queue.commit(size);
      rest.remove_prefix(size);
    }
    put += piece;
    if (i % 3 == 0) {
      const std::string_view front = queue.front().substr(0, 5);
      taken += front;
      queue.consume(front.size());
    }
  }
  EXPECT_EQ(queue.size(), put.size() - taken.size());
  EXPECT_LT(queue.capacity_bytes(), queue.size() * 3 / 2);
  while (!queue.empty()) {
    taken += queue.front();
    queue.consume(queue.front().size());
  }
  EXPECT_TRUE(taken == put);
  EXPECT_EQ(queue.capacity_bytes(), 0U);
}

}  // namespace
}  // namespace kindred
