#pragma once

#include <hiredis/hiredis.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::transfer {

/// The deleter for hiredis replies.
struct FreeReply {
  void operator()(redisReply* reply) const { freeReplyObject(reply); }
};
using Reply = std::unique_ptr<redisReply, FreeReply>;

inline std::string_view text_of(const redisReply& reply) {
  return {reply.str, reply.len};
}

/// A server's address and the credentials to use with it.
struct Endpoint {
  std::string host;
  uint16_t port = 0;
  std::string user;  // Empty for the default user.
  std::string password;
};

/// A blocking, pipelined Redis connection. Append commands, then read their replies in order. Not
/// thread-safe.
class Connection {
 public:
  /// Connects and authenticates. On failure, returns null and sets `error`.
  static std::unique_ptr<Connection> open(const Endpoint& endpoint, std::string* error);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  void append(const std::vector<std::string_view>& words);
  /// Reads the next reply. If the connection has failed, returns null and error() gives the reason.
  Reply read();
  /// Sends one command and waits for the next reply.
  Reply call(const std::vector<std::string_view>& words);
  bool has_failed() const { return context_->err != 0; }
  std::string error() const { return context_->errstr; }

 private:
  explicit Connection(redisContext* context) : context_(context) {}

  redisContext* context_;
};

}  // namespace kindred::transfer
