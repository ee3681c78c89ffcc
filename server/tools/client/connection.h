#pragma once

#include <openssl/types.h>

#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/reply_parser.h"
#include "server/tools/client/endpoint.h"

namespace kindred::client {

/// A reply, or null if the connection has failed.
using Reply = std::unique_ptr<resp::Reply>;

/// Appends the RESP encoding of a command to `out`.
void append_command(const std::vector<std::string_view>& words, std::string* out);

/// A blocking, pipelined connection to Kindred or Redis, with optional TLS. Append commands, then
/// read their replies in order. Each operation fails if it makes no progress within the endpoint's
/// timeout. The process must ignore SIGPIPE. Not thread-safe.
class Connection {
 public:
  /// Connects and logs in. Check has_failed() afterwards.
  explicit Connection(const Endpoint& endpoint);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  void append(const std::vector<std::string_view>& words) { append_command(words, &unsent_); }
  /// Sends the appended commands and reads the next reply.
  Reply read();
  Reply call(const std::vector<std::string_view>& words);
  /// Sends the appended commands, and returns false if `time` passes without input or a failure.
  /// All earlier replies must have been read.
  bool wait_for_input(std::chrono::milliseconds time);
  /// Receives input without parsing it, for exchanges that are not RESP. All replies must have been
  /// read. Returns the number of bytes, or 0 after a failure.
  size_t receive(std::span<char> buffer);

  /// Records a failure, after which all operations do nothing.
  void fail(const std::string& error);
  bool has_failed() const { return !error_.empty(); }
  /// Returns whether the failure is the server's refusal of the login.
  bool is_denied() const { return is_denied_; }
  /// Describes the first failure, including the server's address.
  std::string error() const;

 private:
  void connect(const Endpoint& endpoint);
  void start_tls(const Endpoint& endpoint);
  void flush();
  /// Records why a system or OpenSSL call has failed, unless it was merely interrupted.
  void note_failed_call();

  const std::string address_;
  const std::chrono::milliseconds timeout_;
  int descriptor_ = -1;
  SSL* tls_ = nullptr;
  resp::ReplyParser parser_;
  std::string unsent_;
  std::vector<char> received_ = std::vector<char>(1 << 16);
  std::string error_;
  bool was_established_ = false;
  bool is_denied_ = false;
};

}  // namespace kindred::client
