#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/reply_parser.h"
#include "server/client/endpoint.h"
#include "server/client/socket.h"

namespace kindred::client {

/// A reply, or null if the connection has failed.
using Reply = std::unique_ptr<resp::Reply>;

/// Appends the RESP encoding of a command to `out`.
void append_command(const std::vector<std::string_view>& words, std::string* out);

/// A blocking, pipelined connection to Kindred or Redis. Append commands, then read their replies
/// in order. Not thread-safe.
class Connection {
 public:
  /// Connects and logs in. Check has_failed() afterwards.
  explicit Connection(const Endpoint& endpoint);

  void append(const std::vector<std::string_view>& words) { append_command(words, &unsent_); }
  /// Sends the appended commands and reads the next reply.
  Reply read();
  Reply call(const std::vector<std::string_view>& words);
  /// Sends the appended commands, and returns false if nothing arrives within `time`. All earlier
  /// replies must have been read.
  bool wait_for_reply(std::chrono::milliseconds time);

  /// Returns the socket, for exchanges that are not RESP. All replies must have been read.
  Socket& socket() { return socket_; }

  bool has_failed() const { return !socket_.error().empty(); }
  /// Returns whether the failure is the server's refusal of the login.
  bool is_denied() const { return is_denied_; }
  /// Describes the failure, including the server's address.
  std::string error() const;

 private:
  void flush();

  std::string address_;
  Socket socket_;
  resp::ReplyParser parser_;
  std::string unsent_;
  std::vector<char> received_ = std::vector<char>(1 << 16);
  bool was_established_ = false;
  bool is_denied_ = false;
};

}  // namespace kindred::client
