#include "server/admin/admin_server.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <thread>

namespace kindred {

using namespace admin;

namespace {

using testing::HasSubstr;
using testing::StartsWith;

constexpr uint64_t kHungAfterMs = 20'000;

class AdminServerTest : public testing::Test {
 protected:
  AdminServerTest() : guard_(loop_, [] { std::abort(); }), stop_(loop_, [this] { loop_.stop(); }) {
    guard_.start(kHungAfterMs);
    server_ = std::make_unique<AdminServer>(loop_, [this](const HttpRequest&) { return route_; });
    EXPECT_TRUE(server_->listen({"127.0.0.1", 0}));
  }

  /// Sends `request` and returns everything that the server writes before it disconnects.
  std::string exchange(const std::string& request) {
    std::string said;
    std::thread client([&, port = server_->port()] {
      said = talk(port, request);
      stop_.wake();
    });
    loop_.run();
    client.join();
    return said;
  }

  static std::string talk(uint16_t port, const std::string& request) {
    const int socket = ::socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(::send(socket, request.data(), request.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(request.size()));
    std::string said;
    char room[1024];
    for (ssize_t size = 0; (size = ::recv(socket, room, sizeof room, 0)) > 0;) {
      said.append(room, static_cast<size_t>(size));
    }
    ::close(socket);
    return said;
  }

  io::Loop loop_;
  io::Timer guard_;
  io::Wakeup stop_;
  Route route_ = [](const HttpRequest&, const Respond& respond) {
    respond(plain_response(200, "ok"));
  };
  std::unique_ptr<AdminServer> server_;
};

TEST_F(AdminServerTest, AnswersTwoRequestsInOnePiece) {
  const std::string said =
      exchange("GET /metrics HTTP/1.1\r\n\r\nHEAD /metrics HTTP/1.1\r\nConnection: close\r\n\r\n");
  EXPECT_THAT(said, StartsWith("HTTP/1.1 200 OK\r\n"));
  EXPECT_THAT(said, HasSubstr("\r\n\r\nok\nHTTP/1.1 200 OK\r\n"));
  EXPECT_THAT(said, testing::EndsWith("\r\n\r\n"));
}

TEST_F(AdminServerTest, RefusesWithoutWaitingForTheBody) {
  route_ = refusal(403, "no");
  EXPECT_THAT(exchange("POST / HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"),
              StartsWith("HTTP/1.1 403 "));
}

// A response can become ready after its connection is gone, for example during shutdown.
TEST_F(AdminServerTest, AnswersThatComeTooLateAreDropped) {
  Respond late;
  route_ = [&](const HttpRequest&, const Respond& respond) {
    late = respond;
    stop_.wake();
  };
  std::string said = "unset";
  std::thread client(
      [&, port = server_->port()] { said = talk(port, "GET /metrics HTTP/1.1\r\n\r\n"); });
  loop_.run();
  server_.reset();
  late(plain_response(200, "ok"));
  // Closing the socket takes one event loop iteration.
  stop_.wake();
  loop_.run();
  client.join();
  EXPECT_EQ(said, "");
}

}  // namespace
}  // namespace kindred
