#include "server/client/connection.h"

namespace kindred::client {

void append_command(const std::vector<std::string_view>& words, std::string* out) {
  out->append("*").append(std::to_string(words.size())).append("\r\n");
  for (const std::string_view word : words) {
    out->append("$").append(std::to_string(word.size())).append("\r\n").append(word).append("\r\n");
  }
}

Connection::Connection(const Endpoint& endpoint) : address_(endpoint.address()), socket_(endpoint) {
  const bool logs_in = !endpoint.user.empty() || !endpoint.password.empty();
  const Reply reply = !logs_in                ? call({"PING"})
                      : endpoint.user.empty() ? call({"AUTH", endpoint.password})
                                              : call({"AUTH", endpoint.user, endpoint.password});
  if (reply != nullptr && reply->is_error()) {
    const bool is_full = reply->text.starts_with("ERR max number of clients");
    is_denied_ = (logs_in && !is_full) || reply->text.starts_with("NOAUTH") ||
                 reply->text.starts_with("DENIED");
    if (is_denied_ || is_full) {
      socket_.fail(reply->text);
    }
  }
  was_established_ = !has_failed();
}

void Connection::flush() {
  socket_.send(unsent_);
  unsent_.clear();
}

Reply Connection::read() {
  auto reply = std::make_unique<resp::Reply>();
  while (!has_failed()) {
    switch (parser_.next(*reply)) {
      case resp::ReplyStatus::kReply:
        return reply;
      case resp::ReplyStatus::kNeedMore:
        flush();
        parser_.feed({received_.data(), socket_.receive(received_)});
        break;
      case resp::ReplyStatus::kError:
        socket_.fail("the server does not speak the Redis protocol");
        break;
    }
  }
  return nullptr;
}

Reply Connection::call(const std::vector<std::string_view>& words) {
  append(words);
  return read();
}

bool Connection::wait_for_reply(std::chrono::milliseconds time) {
  flush();
  return socket_.wait_for_input(time);
}

std::string Connection::error() const {
  const char* what = is_denied_         ? "can't log in to "
                     : was_established_ ? "lost the connection to "
                                        : "can't connect to ";
  return what + address_ + ": " + socket_.error();
}

}  // namespace kindred::client
