#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <string_view>

namespace kindred {

/// Runs redis-server on a free loopback port without persistence. The destructor stops it.
class RedisProcess {
 public:
  /// Returns null if redis-server is not installed, fails to start, or is not version 7.0, whose
  /// replies the tests expect.
  static std::unique_ptr<RedisProcess> start();
  ~RedisProcess();
  RedisProcess(const RedisProcess&) = delete;
  RedisProcess& operator=(const RedisProcess&) = delete;

  /// Opens a connection and returns a handle for `talk()`.
  int connect();
  /// Sends `request` and returns `replies` replies, or fewer after a two-second timeout.
  std::string talk(int connection, std::string_view request, size_t replies = 1);

 private:
  RedisProcess(pid_t pid, int port) : pid_(pid), port_(port) {}

  pid_t pid_;
  int port_;
};

}  // namespace kindred
