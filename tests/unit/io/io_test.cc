#include <gtest/gtest.h>

#include <csignal>
#include <optional>
#include <thread>
#include <utility>

#include <latch>
#include "server/io/loop.h"
#include "server/io/tcp.h"
#include "server/io/thread_pool.h"

namespace kindred {

using namespace io;

namespace {

constexpr uint64_t kHangGuardMs = 20'000;

/// A connection end that keeps what it reads and can be told to close.
class End final : public TcpHandler {
 public:
  explicit End(std::function<void(End&)> on_change) : on_change_(std::move(on_change)) {}

  void connected() override {
    is_connected = true;
    on_change_(*this);
  }
  std::span<char> read_buffer() override { return buffer_; }
  void received(size_t bytes) override {
    read.append(buffer_, bytes);
    on_change_(*this);
  }
  void drained() override {
    go_on();
    on_change_(*this);
  }
  bool input_ended() override {
    has_input_ended = handle_input_end;
    if (has_input_ended) {
      on_change_(*this);
    }
    return handle_input_end;
  }
  void closed(std::string_view reason) override {
    close_reason = reason;
    is_closed = true;
    on_change_(*this);
  }

  void say(std::string bytes) {
    unsent += bytes;
    go_on();
  }
  void go_on() {
    while (!unsent.empty()) {
      const size_t taken = connection->send(unsent);
      if (taken == 0) {
        return;
      }
      unsent.erase(0, taken);
    }
  }

  std::unique_ptr<TcpConnection> connection;
  std::string read;
  std::string unsent;
  std::string close_reason;
  bool is_connected = false;
  bool is_closed = false;
  bool handle_input_end = false;
  bool has_input_ended = false;

 private:
  std::function<void(End&)> on_change_;
  char buffer_[4096];
};

class TcpTest : public testing::Test {
 protected:
  TcpTest() : guard_(loop_, [] { std::abort(); }) { guard_.start(kHangGuardMs); }

  void listen(std::function<void(End&)> on_change) {
    auto opened = TcpListener::open(loop_, {"127.0.0.1", 0}, [this, on_change](int socket) {
      server_ = std::make_unique<End>(on_change);
      server_->connection = TcpConnection::adopt(loop_, socket, *server_);
    });
    ASSERT_TRUE(opened) << opened.error();
    listener_ = std::move(*opened);
  }
  void dial(const std::string& from, std::function<void(End&)> on_change) {
    client_ = std::make_unique<End>(std::move(on_change));
    client_->connection =
        TcpConnection::dial(loop_, from, {"127.0.0.1", listener_->port()}, *client_);
    ASSERT_NE(client_->connection, nullptr);
  }

  Loop loop_;
  Timer guard_;
  std::unique_ptr<TcpListener> listener_;
  std::unique_ptr<End> server_;
  std::unique_ptr<End> client_;
  std::optional<Timer> later_;
  bool said_ = false;
};

TEST_F(TcpTest, BytesArriveInOrderHoweverManyThereAre) {
  std::string sent;
  for (int i = 0; sent.size() < (8U << 20); ++i) {
    sent += std::to_string(i) + ",";
  }
  listen([&](End& end) {
    if (end.read.size() == sent.size()) {
      loop_.stop();
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected && end.read.empty() && end.unsent.empty() && !said_) {
      said_ = true;
      end.say(sent);
      EXPECT_FALSE(end.unsent.empty());  // more than the kernel and the connection hold
    }
  });
  loop_.run();
  EXPECT_TRUE(server_->read == sent);
}

TEST_F(TcpTest, ConnectsFromTheRequestedAddress) {
  listen([](End&) {});
  dial("127.0.0.3", [&](End& end) {
    if (end.is_connected) {
      EXPECT_EQ(end.connection->local_address().host, "127.0.0.3");
      EXPECT_EQ(end.connection->remote_address().port, listener_->port());
      loop_.stop();
    }
  });
  loop_.run();
  EXPECT_TRUE(client_->is_connected);
}

TEST_F(TcpTest, HandlerMayDestroyARefusedConnection) {
  listen([](End&) {});
  const uint16_t port = listener_->port();
  listener_.reset();
  client_ = std::make_unique<End>([&](End& end) {
    if (end.is_closed) {
      end.connection.reset();
      loop_.stop();
    }
  });
  client_->connection = TcpConnection::dial(loop_, "127.0.0.1", {"127.0.0.1", port}, *client_);
  ASSERT_NE(client_->connection, nullptr);
  loop_.run();
  EXPECT_EQ(client_->close_reason, "connection refused");
}

TEST_F(TcpTest, PeerIsNotifiedOfClose) {
  listen([&](End& end) {
    if (end.is_closed) {
      loop_.stop();
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected) {
      end.connection.reset();
    }
  });
  loop_.run();
  EXPECT_EQ(server_->close_reason, "closed by the other side");
}

TEST_F(TcpTest, NothingIsReceivedWhileReadingIsStopped) {
  listen([&](End& end) {
    if (end.read == "first") {
      end.connection->stop_reading();
      client_->say("second");
      later_.emplace(loop_, [&] {
        EXPECT_EQ(end.read, "first");
        end.connection->start_reading();
      });
      later_->start(20);
    } else if (end.read == "firstsecond") {
      loop_.stop();
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected && !said_) {
      said_ = true;
      end.say("first");
    }
  });
  loop_.run();
  EXPECT_EQ(server_->read, "firstsecond");
  later_.reset();
}

TEST_F(TcpTest, HalfClosedConnectionStillReceives) {
  listen([&](End& end) {
    end.handle_input_end = true;
    if (end.has_input_ended && !std::exchange(said_, true)) {
      EXPECT_EQ(end.read, "question");
      end.connection->start_reading();  // This has no effect after end of input.
      later_.emplace(loop_, [&end] {
        end.say(std::string(16 << 20, 'x'));
        EXPECT_FALSE(end.unsent.empty());
      });
      later_->start(20);
    } else if (said_ && end.unsent.empty() && !end.connection->draining()) {
      end.connection.reset();
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_closed) {
      loop_.stop();
    } else if (end.is_connected && end.read.empty()) {
      end.say("question");
      end.connection->finish_sending();
    }
  });
  loop_.run();
  later_.reset();
  EXPECT_EQ(client_->read.size(), 16U << 20);
  EXPECT_EQ(server_->close_reason, "");
}

TEST_F(TcpTest, EndOfInputWakesTheLoopOnlyOnce) {
  int turns = 0;
  const IterationHook counter(loop_, [&] { ++turns; });
  later_.emplace(loop_, [&] { loop_.stop(); });
  listen([&](End& end) {
    end.handle_input_end = true;
    if (end.has_input_ended) {
      turns = 0;
      later_->start(50);
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected && !std::exchange(said_, true)) {
      end.say("all");
      end.connection->finish_sending();
    }
  });
  loop_.run();
  EXPECT_LT(turns, 20);
}

TEST_F(TcpTest, SendDetectsThatAHalfClosedPeerIsGone) {
  listen([&](End& end) {
    end.handle_input_end = true;
    if (end.has_input_ended && !said_) {
      said_ = true;
      client_->connection.reset();
      later_.emplace(loop_, [&end] { end.say("answer"); });
      later_->start(10, 10);
    } else if (end.is_closed) {
      loop_.stop();
    }
  });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected && !end.is_closed) {
      end.connection->finish_sending();
    }
  });
  loop_.run();
  later_.reset();
  EXPECT_TRUE(server_->is_closed);
}

TEST_F(TcpTest, CountsUndeliveredBytes) {
  listen([&](End& end) { end.connection->stop_reading(); });
  dial("127.0.0.1", [&](End& end) {
    if (end.is_connected && !said_) {
      said_ = true;
      EXPECT_EQ(end.connection->undelivered_bytes(), 0U);
      const std::string much(32 << 20, 'x');
      const size_t taken = end.connection->send(much);
      EXPECT_TRUE(end.connection->draining());
      EXPECT_GT(end.connection->undelivered_bytes(), TcpConnection::kHeldBytesMax);
      EXPECT_LE(end.connection->undelivered_bytes(), taken);
      loop_.stop();
    }
  });
  loop_.run();
}

TEST_F(TcpTest, AnAddressInUseIsAnError) {
  listen([](End&) {});
  const auto second = TcpListener::open(loop_, {"127.0.0.1", listener_->port()}, [](int) {});
  ASSERT_FALSE(second);
  EXPECT_NE(second.error().find("Address already in use"), std::string::npos) << second.error();
}

// Since libuv 1.45, timers run last in an iteration, so the hook may follow in the next one.
TEST(ThreadPool, ShortJobsPassLongOnes) {
  constexpr int kShortJobs = 1000;
  std::latch short_jobs(kShortJobs);
  io::ThreadPool pool;
  for (int i = 0; i < 20; ++i) {
    pool.add([&short_jobs] { short_jobs.wait(); });
  }
  for (int i = 0; i < kShortJobs; ++i) {
    pool.add([&short_jobs] { short_jobs.count_down(); });
    pool.flush();
  }
  short_jobs.wait();
}

TEST(Loop, IterationHookRunsBetweenATimerAndTheNextWait) {
  constexpr uint64_t kNextEventMs = 10'000;
  Loop loop;
  bool has_fired = false;
  IterationHook hook(loop, [&] {
    if (has_fired) {
      loop.stop();
    }
  });
  Timer timer(loop, [&] { has_fired = true; });
  const uint64_t began_us = Loop::mono_us();
  timer.start(1, kNextEventMs);
  loop.run();
  EXPECT_LT((Loop::mono_us() - began_us) / 1000, kNextEventMs / 2);
}

TEST(Loop, WakesComeFromOtherThreads) {
  Loop loop;
  int wakes = 0;
  Wakeup wakeup(loop, [&] {
    ++wakes;
    loop.stop();
  });
  std::thread other([&] { wakeup.wake(); });
  loop.run();
  other.join();
  EXPECT_EQ(wakes, 1);
}

TEST(Loop, SignalsArriveOnTheLoop) {
  Loop loop;
  bool heard = false;
  SignalWatcher watcher(loop, SIGUSR1, [&] {
    heard = true;
    loop.stop();
  });
  ::raise(SIGUSR1);
  loop.run();
  EXPECT_TRUE(heard);
}

TEST(Addresses, NumericFormsAndLoopback) {
  EXPECT_EQ(to_text(SocketAddress{"127.0.0.1", 7001}), "127.0.0.1:7001");
  EXPECT_EQ(to_text(SocketAddress{"::1", 7001}), "[::1]:7001");
  EXPECT_EQ(resolve_host("127.0.0.9"), "127.0.0.9");
  EXPECT_TRUE(is_loopback("127.3.2.1"));
  EXPECT_TRUE(is_loopback("::1"));
  EXPECT_FALSE(is_loopback("10.0.0.1"));
}

TEST(SocketAddressTest, RecognizesLoopbackAddresses) {
  for (const char* host : {"127.0.0.1", "127.8.9.1", "::1", "::ffff:127.0.0.1"}) {
    EXPECT_TRUE(is_loopback(host)) << host;
  }
  for (const char* host : {"10.0.0.1", "12.7.0.0", "::", "::ffff:10.0.0.1", "fe80::1", ""}) {
    EXPECT_FALSE(is_loopback(host)) << host;
  }
}

}  // namespace
}  // namespace kindred
