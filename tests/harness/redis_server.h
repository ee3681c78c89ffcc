// A Redis server for one test program.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace kindred::testing_support {

// A Redis server that listens only on a Unix socket in a temporary directory. It is killed when
// this object is destroyed or the process exits. Not thread-safe.
class RedisServer {
 public:
  explicit RedisServer(std::vector<std::string> options = {});
  ~RedisServer();
  RedisServer(const RedisServer&) = delete;
  RedisServer& operator=(const RedisServer&) = delete;

  // Returns the value for the redis engine's `url` setting. Clients may have to retry until the
  // server listens.
  std::string url() const { return "unix://" + dir_ + "/socket"; }
  const std::string& dir() const { return dir_; }

  // Starts the server. The kernel kills it when the calling thread exits.
  void start();
  // Kills the server without letting it save.
  void kill();
  void pause();
  void resume();

 private:
  const std::vector<std::string> options_;
  std::string dir_;
  pid_t pid_ = -1;
};

}  // namespace kindred::testing_support
