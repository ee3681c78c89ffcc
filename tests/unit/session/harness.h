#pragma once

#include <gtest/gtest.h>

#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/reply_parser.h"
#include "server/session/hub.h"
#include "server/session/session.h"
#include "tests/unit/session/in_memory_service.h"

namespace kindred {

/// Encodes `args` as a RESP request.
inline std::string request(const std::vector<std::string>& args) {
  std::string bytes = "*" + std::to_string(args.size()) + "\r\n";
  for (const std::string& arg : args) {
    bytes += "$" + std::to_string(arg.size()) + "\r\n" + arg + "\r\n";
  }
  return bytes;
}

/// Encodes space-separated arguments as a RESP request. Write "" for an empty argument.
inline std::string line(std::string_view text) {
  std::vector<std::string> words;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find(' ', begin), text.size());
    const std::string_view word = text.substr(begin, end - begin);
    words.emplace_back(word == "\"\"" ? std::string_view() : word);
    begin = end + 1;
  }
  return request(words);
}

/// A `SessionHub` attached to the given service type.
template <typename Service>
class Worker {
 public:
  Worker() : hub_(settings_, counters_, 1), service_(hub_) { hub_.attach(service_); }

  session::SessionHub& hub() { return hub_; }
  Service& service() { return service_; }
  session::SessionSettings& settings() { return settings_; }

  /// Changes a user with space-separated rules.
  void set_user(std::string_view name, std::string_view rules,
                access::Replacement why = access::Replacement::kEdit) {
    auto users = std::make_shared<access::Users>(hub_.users());
    EXPECT_TRUE(access::set_user(*users, name, access::words_of(rules, " ")));
    hub_.set_users(std::move(users), why);
  }
  void set_password(const std::string& password) { set_user("default", "resetpass >" + password); }

  session::Session& connect() { return *hub_.open("127.0.0.1:50000", "127.0.0.1:6379", 9); }

 private:
  session::SessionSettings settings_;
  session::SharedCounters counters_;
  session::SessionHub hub_;
  Service service_;
};

/// Feeds `bytes` to the session. Fails the test if the session stops reading.
inline void receive(session::Session& session, std::string_view bytes) {
  while (!bytes.empty()) {
    ASSERT_TRUE(session.wants_read());
    const std::span<char> room = session.writable(64);
    const size_t size = std::min(room.size(), bytes.size());
    std::memcpy(room.data(), bytes.data(), size);
    session.commit(size);
    bytes.remove_prefix(size);
    session.process();
  }
}

/// Drains and returns the session's output.
inline std::string sent(session::Session& session) {
  std::string bytes;
  do {
    bytes += session.output();
    session.consumed(session.output().size());
  } while (!session.output().empty());
  return bytes;
}

/// Feeds `bytes` to the session and returns its output. The service must answer synchronously.
inline std::string talk(session::Session& session, std::string_view bytes) {
  receive(session, bytes);
  // Time slices use the real clock, so even a short procedure may take several loop iterations.
  while (!session.order().empty() && session.hub().any_yields()) {
    session.hub().begin_iteration();
    session.hub().resume();
  }
  return sent(session);
}

/// Sends a command given as space-separated arguments and returns the reply.
inline std::string say(session::Session& session, std::string_view text) {
  return talk(session, line(text));
}

/// Parses the single reply in `bytes`.
inline resp::Reply parsed(std::string_view bytes) {
  resp::ReplyParser parser;
  parser.feed(bytes);
  resp::Reply reply;
  EXPECT_EQ(parser.next(reply), resp::ReplyStatus::kReply) << bytes;
  return reply;
}

/// A fixture with one connection to `InMemoryService`.
class SessionTest : public testing::Test {
 protected:
  Worker<InMemoryService> worker_;
  session::Session& session_ = worker_.connect();
};

}  // namespace kindred
