#pragma once

#include <openssl/types.h>

#include <chrono>
#include <span>
#include <string>
#include <string_view>

#include "server/client/endpoint.h"

namespace kindred::client {

/// A blocking TCP connection with optional TLS. Each operation fails if it makes no progress within
/// the endpoint's timeout. The process must ignore SIGPIPE. Not thread-safe.
class Socket {
 public:
  /// Connects to the endpoint. Check error() afterwards.
  explicit Socket(const Endpoint& endpoint);
  ~Socket();
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  void send(std::string_view bytes);
  /// Returns the number of bytes received, or 0 after a failure.
  size_t receive(std::span<char> buffer);
  /// Returns false if `time` passes without input or a failure.
  bool wait_for_input(std::chrono::milliseconds time);

  /// Records a failure, after which all operations do nothing.
  void fail(const std::string& error);
  /// Returns the first failure, or an empty string.
  const std::string& error() const { return error_; }

 private:
  void connect(const Endpoint& endpoint);
  void start_tls(const Endpoint& endpoint);
  /// Records why a system or OpenSSL call has failed, unless it was merely interrupted.
  void note_failed_call();

  std::chrono::milliseconds timeout_;
  int descriptor_ = -1;
  SSL* tls_ = nullptr;
  std::string error_;
};

}  // namespace kindred::client
