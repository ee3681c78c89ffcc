#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "protocol/scripts/script.h"

struct lua_State;

namespace kindred::scripting {

class Sandbox;
class ScriptRunner;

/// One worker thread's Lua interpreter, with its cache of compiled scripts and the coroutines
/// (ScriptRunner) that execute them. Not thread-safe.
class ScriptEngine {
 public:
  /// Receives redis.log() messages. `level` ranges from redis.LOG_DEBUG (0) to redis.LOG_WARNING
  /// (3).
  using Log = std::function<void(int level, std::string_view text)>;

  explicit ScriptEngine(Log log);
  ~ScriptEngine();
  ScriptEngine(const ScriptEngine&) = delete;
  ScriptEngine& operator=(const ScriptEngine&) = delete;

  /// Compiles and caches a script. On failure, stores Lua's message in `error` and returns false.
  [[nodiscard]] bool compile(const catalog::Script& script, std::string* error);
  /// Clears the cache of compiled scripts. Scripts that are running or about to start are not
  /// affected.
  void forget_compiled();
  /// Unloads the function libraries from all idle runners.
  void forget_libraries();

  /// Creates a runner that the engine owns. Returns null if the limit on runners is reached.
  [[nodiscard]] ScriptRunner* make_runner();
  /// Resets a runner for reuse after its script has ended.
  void clean(ScriptRunner& runner);

  /// Returns the size of the Lua heap. Scripts fail if it would exceed memory_bytes_max().
  size_t memory_bytes() const { return memory_bytes_; }
  static constexpr size_t memory_bytes_max() { return size_t{256} << 20; }
  /// The reason with which a script is aborted at that limit.
  static constexpr const char* kOutOfMemory =
      "not enough memory: scripts may use 256 MB per worker, so process the data in smaller parts";
  /// Returns whether `bytes` more fit within the limit. It collects garbage if that is necessary.
  [[nodiscard]] bool has_room_for(size_t bytes);
  /// Limits the output of one cjson or cmsgpack call, which is built outside the Lua heap and
  /// cannot be interrupted.
  static constexpr size_t encoded_bytes_max() { return size_t{64} << 20; }

  /// The source name that error messages show for a function library.
  static constexpr const char* kLibraryChunk = "@user_function";

  // --- Interface for the C functions that Lua calls ---

  static ScriptEngine& of(lua_State* lua);
  ScriptRunner& running() { return *running_; }
  Sandbox& sandbox() { return *sandbox_; }
  /// Returns a scratch buffer for C functions that Lua calls. A local std::string would leak,
  /// because Lua errors skip destructors. Clear the buffer before use.
  std::string& scratch() { return scratch_; }
  /// Aborts the running script with a Lua error unless `bytes` more fit within the memory limit.
  /// Call this before building something outside the Lua heap.
  void require_room(lua_State* lua, size_t bytes);
  /// Calls a C function that cannot recover from a refused Lua allocation. The function
  /// and its one argument are on the stack, and `bytes` bounds the memory that it needs. Returns
  /// the result of lua_pcall().
  int call_with_room(lua_State* lua, size_t bytes);
  void log(int level, std::string_view text) const { log_(level, text); }

 private:
  friend class ScriptRunner;

  static void* allocate(void* self, void* bytes, size_t old_size, size_t new_size);
  /// Pushes the script's factory: a Lua function that returns the script as a new closure, which
  /// inherits the factory's globals. The script must have compiled successfully before. It is
  /// compiled again if it has been evicted from the cache.
  void push_factory(const catalog::Script& script);
  bool load_factory(std::string_view code);
  void collect_garbage();

  Log log_;
  size_t memory_bytes_ = 0;
  /// Allocations fail beyond this heap size. It is unlimited wherever no lua_pcall() would catch
  /// the error, because Lua would then terminate the process.
  size_t ceiling_bytes_ = SIZE_MAX;
  ScriptRunner* running_ = nullptr;  // The runner whose Lua code is executing right now, or null.
  std::string scratch_;
  lua_State* lua_ = nullptr;
  std::unique_ptr<Sandbox> sandbox_;
  /// The compiled scripts, as Lua registry references keyed by SHA-1.
  std::unordered_map<std::string, int> factories_;
  size_t factory_bytes_ = 0;
  std::vector<std::unique_ptr<ScriptRunner>> runners_;
  unsigned runs_ = 0;
  /// The earliest time for the next full garbage collection.
  std::chrono::steady_clock::time_point next_collection_;
};

}  // namespace kindred::scripting
