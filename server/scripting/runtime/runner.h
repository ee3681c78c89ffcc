#pragma once

#include <atomic>
#include <chrono>
#include <csetjmp>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/resp/writer.h"
#include "protocol/scripts/script.h"
#include "replication/base/result.h"
#include "server/scripting/runtime/fiber.h"
#include "server/scripting/runtime/heap.h"
#include "server/scripting/runtime/sandbox.h"
#include "server/scripting/runtime/ticker.h"

struct lua_Debug;
struct lua_State;

namespace kindred::scripting {

class ScriptEngine;

/// The arguments of a script or function. They must stay valid until it ends.
struct Invocation {
  std::span<const std::string_view> keys;
  std::span<const std::string_view> args;
  int32_t seed = 0;                                       // The seed of math.random.
  resp::RespVersion version = resp::RespVersion::kResp2;  // The protocol of the result.
};

/// The generator behind Redis's math.random (drand48). A seed gives the same sequence on every
/// machine.
class ScriptRandom {
 public:
  void seed(int32_t value) { state_ = uint64_t{static_cast<uint32_t>(value)} << 16 | 0x330E; }
  /// Returns a number in the range [0, 1).
  double next() {
    state_ = (state_ * 0x5DEECE66D + 0xB) % (uint64_t{1} << 48);
    return static_cast<double>((state_ >> 17) % INT32_MAX) / INT32_MAX;
  }

 private:
  uint64_t state_ = 0;
};

/// A Lua interpreter that runs one script at a time on a fiber. Call a start method, and then call
/// resume() and handle each Pause until it returns kEnd. Only the fiber changes the interpreter, so
/// a script can be suspended or abandoned anywhere. The ScriptEngine owns the runner.
class ScriptRunner final : private Ticker::Listener {
 public:
  enum class Pause : uint8_t {
    /// The script called redis.call() or redis.pcall(). Respond with answer() or refuse().
    kCommand,
    kAccess,  // The script called redis.acl_check_cmd(). Respond with answer_access() or refuse().
    kTimeSliceOver,  // The script's time slice is over.
    kEnd,            // The script has ended.
  };

  explicit ScriptRunner(ScriptEngine& engine);
  ~ScriptRunner();
  ScriptRunner(const ScriptRunner&) = delete;
  ScriptRunner& operator=(const ScriptRunner&) = delete;

  /// Prepares to run a script, which must outlive the run. Call take_result() when it has ended.
  void start(const catalog::Script& script, const Invocation& invocation);
  /// Prepares to run a function of a library that this runner has loaded.
  void start(const catalog::Library& library, std::string_view function,
             const Invocation& invocation);
  /// Prepares to run a library's code, which registers its functions. Call error() when it has
  /// ended.
  void start_load(std::shared_ptr<const catalog::Library> library);
  [[nodiscard]] Pause resume();

  /// Returns whether the runner was last started by start_load().
  bool is_loading() const { return job_ == Job::kLoad; }
  /// Fails if the code did not compile or the library did not load. The error has no prefix.
  Result<> status() const;
  /// Returns whether this exact library object is loaded. As in Redis, a library's variables
  /// persist between calls, but each runner has its own set.
  bool has_loaded(const catalog::Library& library) const;
  /// Moves out the functions that the last loaded library registered.
  std::vector<catalog::LibraryFunction> take_functions() { return std::exchange(functions_, {}); }

  /// Returns the arguments of the pending call, which are valid until the next resume().
  std::span<const std::string_view> arguments() const { return arguments_; }
  /// Returns the source line of the pending call, or -1 if the script's own Lua code did not make
  /// it.
  int call_line() const;
  /// Returns whether the script has used up its time slice. This can also be true while it is
  /// paused in a redis.call().
  bool is_time_slice_over() const;
  /// Starts a new time slice. resume() does this automatically after kTimeSliceOver.
  void begin_time_slice();
  /// Returns the protocol version selected by redis.setresp().
  resp::RespVersion resp_version() const { return resp_version_; }

  /// Completes the pending call with a RESP-encoded reply.
  void answer(std::string_view reply);
  void answer_access(bool is_allowed);
  /// Fails the pending call without running it. `text` has no error prefix.
  void refuse(std::string_view text);
  /// Makes the next resume() end the script without running any more
  /// Lua. `text` has no error prefix.
  void abort(std::string_view text) { abort_text_.assign(text); }
  bool is_aborted() const { return !abort_text_.empty(); }

  /// Moves out the script's RESP-encoded result or error. Call this once, after kEnd.
  resp::ReplyBuffer take_result();

  // --- Interface for the C functions that Lua calls ---
  // These methods may leave through longjmp, like Lua's own functions, so their callers must not
  // hold objects with destructors.

  static ScriptRunner& of(lua_State* lua);
  Sandbox& sandbox() { return sandbox_; }
  /// Aborts the script at once. pcall() cannot catch this.
  [[noreturn]] void fail(const char* text);
  /// Records work, in bytes or elements, and suspends the script if its time slice is over. Every
  /// loop or recursion whose length a script controls must call this.
  void spend(size_t work) {
    constexpr size_t kWorkPerTimeCheck = 4096;
    spent_ += work;
    if (spent_ >= kWorkPerTimeCheck || is_overdue_.load(std::memory_order_relaxed) ||
        fiber_.depth_bytes() > stack_bytes_) {
      check_time_slice(nullptr);
    }
  }
  /// Makes a new coroutine check the time slice after each instruction, because ticks cannot tell
  /// which coroutine is running.
  static void watch_coroutine(lua_State* coroutine);

  /// Returns a buffer for text that a C function builds without calling the script. Clear it first,
  /// and fill it with append() unless the text is short.
  std::string& scratch() { return scratch_; }
  /// Appends to scratch() within the memory limit.
  void append(std::string_view bytes);
  /// Pushes scratch() as a Lua string, and frees it if it is large.
  void push_scratch(lua_State* lua);
  /// Counts a result of `bytes` that is being written. Returns false if it does not fit in memory.
  [[nodiscard]] bool has_room_for_result(size_t bytes);
  /// Aborts the script if the strings among the current call's arguments total more than the memory
  /// limit. They may all be the same Lua string, but the function processes each of them.
  void limit_arguments(lua_State* lua);

  /// Records all values on the stack as the call's arguments. On failure, pushes an error and
  /// returns false.
  [[nodiscard]] bool take_arguments(lua_State* lua);
  /// Suspends the script until the next resume(). `lua` is the running coroutine, or null if the
  /// interpreter may be in the middle of an operation.
  void pause(lua_State* lua, Pause reason);
  /// Pushes the command's reply, and returns true if it is an error.
  bool push_answer(lua_State* lua);
  /// Pushes the result of an ACL check. If the check was refused, pushes an error and returns
  /// false.
  bool push_access(lua_State* lua);
  void set_resp_version(resp::RespVersion version) { resp_version_ = version; }
  ScriptRandom& random() { return random_; }
  void log(int level, std::string_view text) const;
  /// The maximum length of a function's name or description.
  static constexpr size_t kTextBytesMax = size_t{1} << 20;
  /// These two implement redis.register_function(). next_function() returns an empty record for the
  /// function's name, description and flags. add_function() then registers that record with the
  /// callback at stack index 2, and returns an error message, or null on success.
  catalog::LibraryFunction& next_function();
  const char* add_function(lua_State* lua);

 private:
  friend class ScriptEngine;

  enum class Job : uint8_t { kNone, kCompile, kScript, kLoad, kFunction };

  /// The fiber's stack counts towards the memory limit in steps of this size, except the first.
  static constexpr size_t kStackStepBytes = size_t{64} << 10;

  struct Loaded {
    std::weak_ptr<const catalog::Library> library;
    int callbacks = 0;  // A Lua registry reference to the table of callbacks.
  };

  void begin(Job job, std::string_view name, const Invocation& invocation);
  void start_compile(const catalog::Script& script);
  void finish();
  void close();

  static void* allocate(void* self, void* bytes, size_t old_size, size_t new_size);
  void charge(size_t bytes);
  void require_room(size_t bytes);
  void set_buffer_bytes(size_t bytes);
  void release_scratch();
  static void hook(lua_State* lua, lua_Debug*);
  void tick(bool is_in_lua) override;
  void check_time_slice(lua_State* lua);

  void run();
  void run_job();
  void open();
  void open_thread();
  [[nodiscard]] bool push_script();
  void push_arguments();
  void call(int argument_count);
  void write_error();
  void load_library();

  ScriptEngine& engine_;
  Fiber fiber_;
  std::jmp_buf abort_target_{};
  bool is_closing_ = false;

  // The interpreter. It is created for the first script, and again after close().
  lua_State* main_ = nullptr;
  /// The Lua thread that runs scripts. It is null if a script has been abandoned on it.
  lua_State* lua_ = nullptr;
  LuaHeap heap_;
  Sandbox sandbox_;
  int scripts_ = 0;  // A registry reference to the table of compiled scripts, keyed by SHA-1.
  std::map<std::string, Loaded> libraries_;  // Keyed by library name.
  size_t used_bytes_ = 0;                    // This runner's share of ScriptEngine::memory_bytes().
  size_t buffer_bytes_ = 0;               // The part of `used_bytes_` for `scratch_` or the result.
  size_t stack_bytes_ = kStackStepBytes;  // The greatest depth of the fiber, rounded up.
  std::string scratch_;

  Job job_ = Job::kNone;
  const catalog::Script* script_ = nullptr;
  std::string name_;  // The script's SHA-1 or the function's name.
  Invocation invocation_;
  resp::RespVersion resp_version_ = resp::RespVersion::kResp2;
  ScriptRandom random_;
  resp::ReplyWriter result_;
  std::string error_;           // Why the code failed to compile, or the library to load.
  std::string abort_text_;      // Empty unless the script has been aborted.
  std::string abort_position_;  // The source and line at which it was aborted, if known.

  Pause reason_ = Pause::kEnd;
  std::chrono::steady_clock::time_point time_slice_end_;
  std::atomic<bool> is_overdue_ = false;  // Whether a tick has found the time slice over.
  std::atomic<bool> is_setting_hook_ = false;
  size_t spent_ = 0;

  std::vector<std::string_view> arguments_;
  lua_State* caller_ = nullptr;  // The Lua thread whose stack holds `arguments_`.
  std::string answer_;
  bool is_refused_ = false;
  bool is_allowed_ = false;

  std::shared_ptr<const catalog::Library> loading_;
  int callbacks_ = 0;  // A registry reference to the callbacks of the current library.
  std::vector<catalog::LibraryFunction> functions_;
  size_t functions_bytes_ = 0;
  catalog::LibraryFunction next_function_;
};

}  // namespace kindred::scripting
