#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/scripts/script.h"
#include "server/scripting/runtime/ticker.h"

namespace kindred::scripting {

class ScriptRunner;

/// One worker thread's pool of Lua interpreters (ScriptRunner), and the memory limit that they
/// share. Not thread-safe.
class ScriptEngine {
 public:
  /// Receives redis.log() messages. `level` ranges from redis.LOG_DEBUG (0) to redis.LOG_WARNING
  /// (3).
  using Log = std::function<void(int level, std::string_view text)>;

  /// The memory that a worker's scripts share, and the reason with which one is aborted beyond it.
  static constexpr size_t kMemoryBytesMax = size_t{256} << 20;
  static constexpr const char* kOutOfMemory =
      "not enough memory: scripts may use 256 MB per worker, so process the data in smaller parts";

  explicit ScriptEngine(Log log);
  ~ScriptEngine();
  ScriptEngine(const ScriptEngine&) = delete;
  ScriptEngine& operator=(const ScriptEngine&) = delete;

  /// Fails if the script does not compile. It gives up and succeeds after about 50 ms, or at once
  /// if recent checks have taken long. An error is then reported when the script runs.
  Result<> check_syntax(const catalog::Script& script);

  /// Returns an idle runner, which the engine owns, or null if 1,000 runners are in use.
  [[nodiscard]] ScriptRunner* take_runner();
  /// Returns a runner to the pool, and aborts whatever it is still running.
  void recycle(ScriptRunner* runner);
  /// Frees the interpreters of all idle runners, with their compiled scripts and libraries.
  void close_idle_runners();

  /// Returns the memory of all interpreters and their buffers.
  size_t memory_bytes() const { return memory_bytes_; }

 private:
  friend class ScriptRunner;

  /// Returns whether a runner that uses `used_bytes` may take `bytes` more.
  [[nodiscard]] bool has_room(size_t used_bytes, size_t bytes) {
    return memory_bytes_ + bytes <= kMemoryBytesMax || make_room(used_bytes, bytes);
  }
  [[nodiscard]] bool make_room(size_t used_bytes, size_t bytes);

  Log log_;
  Ticker ticker_;
  size_t memory_bytes_ = 0;
  /// A token bucket that limits the time spent on syntax checks: the time at which it is full.
  std::chrono::steady_clock::time_point checks_paid_;
  std::vector<ScriptRunner*> idle_;  // The most recently used runner is last.
  std::vector<std::unique_ptr<ScriptRunner>> runners_;
};

}  // namespace kindred::scripting
