#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <chrono>
#include "protocol/resp/writer.h"
#include "protocol/scripts/library.h"
#include "server/scripting/api/random.h"

struct lua_State;

namespace kindred::scripting {

class Fiber;
class ScriptEngine;

/// Runs one script at a time as a coroutine. Call start(), and then call resume() and handle each
/// Pause until it returns kEnd. The ScriptEngine owns the runner.
class ScriptRunner {
 public:
  enum class Pause : uint8_t {
    /// The script called redis.call() or redis.pcall(). Respond with answer() or refuse().
    kCommand,
    kAccess,  // The script called redis.acl_check_cmd(). Respond with answer_access() or refuse().
    kTimeSliceOver,  // The script's time slice is over.
    kEnd,            // The script has ended. Call write_result().
  };

  explicit ScriptRunner(ScriptEngine& engine);
  ~ScriptRunner();
  ScriptRunner(const ScriptRunner&) = delete;
  ScriptRunner& operator=(const ScriptRunner&) = delete;

  /// Prepares to run a script that the engine has compiled. `seed` seeds math.random.
  void start(const catalog::Script& script, std::span<const std::string_view> keys,
             std::span<const std::string_view> args, int32_t seed);
  /// Prepares to run a function of a library that this runner has loaded.
  void start(const catalog::Library& library, const catalog::LibraryFunction& function,
             std::span<const std::string_view> keys, std::span<const std::string_view> args,
             int32_t seed);
  [[nodiscard]] Pause resume();

  /// Prepares to run a library's code, which registers its functions. Call end_load() when the code
  /// has ended. On failure, both set `error` and return false.
  [[nodiscard]] bool start_load(std::shared_ptr<const catalog::Library> library,
                                std::string* error);
  [[nodiscard]] bool end_load(std::string* error);
  bool is_loading() const { return loading_ != nullptr; }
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
  /// Makes the script fail with an uncatchable error when it next runs. `text` has no error prefix.
  void abort(std::string_view text);
  bool is_aborted() const { return !abort_text_.empty(); }
  /// Aborts the script if it is still running, and runs it until its stack has unwound.
  void finish();

  /// Writes the script's result or error. Call this once, after kEnd. An aborted script always
  /// produces the abort error. A result that is too large aborts the script.
  void write_result(resp::ReplyWriter& reply);

  // --- Interface for the C functions that Lua calls ---

  /// Records all values on the stack as the call's arguments. On failure, pushes an error and
  /// returns false.
  [[nodiscard]] bool take_arguments(lua_State* lua);
  /// Suspends the script until the next resume(). Raises a Lua error if the script is aborted.
  void pause(lua_State* lua, Pause reason);
  /// Pushes the command's reply, and returns true if it is an error.
  bool push_answer(lua_State* lua);
  /// Pushes the result of an ACL check. If the check was refused, pushes an error and returns
  /// false.
  bool push_access(lua_State* lua);
  void set_resp_version(resp::RespVersion version) { resp_version_ = version; }
  ScriptRandom& random() { return random_; }
  /// The maximum length of a function's name or description.
  static constexpr size_t kTextBytesMax = size_t{1} << 20;
  /// These two implement redis.register_function(). next_function() returns an empty record for the
  /// function's name, description and flags. add_function() then registers that record with the
  /// callback at stack index 2, and returns an error message, or null on success.
  catalog::LibraryFunction& next_function();
  const char* add_function(lua_State* lua);
  /// Yields if the time slice is over, and raises an error if the script is aborted. Lua's
  /// instruction count hook calls this.
  void check_time_slice(lua_State* lua);
  /// Records that the script changed cjson's settings, which must be reset afterwards.
  void note_json_changed() { is_json_changed_ = true; }
  bool is_json_changed() const { return is_json_changed_; }

 private:
  friend class ScriptEngine;

  struct Loaded {
    std::weak_ptr<const catalog::Library> library;
    int callbacks = 0;  // A Lua registry reference to the table of callbacks.
  };

  void begin(std::string_view name, int32_t seed);
  void reset_hook();
  [[nodiscard]] bool admit(std::span<const std::string_view> keys,
                           std::span<const std::string_view> args);
  void run();
  void clear();
  void set_library_globals(int table);
  void clear_load_state();
  void forget_libraries();
  void end_if_aborted(lua_State* lua);
  bool is_abort_error();
  void write_error(resp::ReplyWriter& reply);

  ScriptEngine& engine_;
  std::unique_ptr<Fiber> fiber_;
  lua_State* lua_ = nullptr;  // This runner's Lua thread within the engine's state.
  int globals_ = 0;           // This and the next two fields are Lua registry references.
  int variables_ = 0;
  int library_globals_ = 0;
  bool is_in_use_ = false;
  bool is_json_changed_ = false;
  std::string name_;  // The script's SHA-1 or the function's name.

  Pause reason_ = Pause::kEnd;
  bool has_failed_ = false;
  bool is_closing_ = false;
  std::chrono::steady_clock::time_point time_slice_end_;
  std::vector<std::string_view> arguments_;
  lua_State* caller_ = nullptr;  // The Lua thread whose stack holds `arguments_`.
  std::string answer_;
  bool is_refused_ = false;
  bool is_allowed_ = false;
  std::string abort_text_;  // Empty unless the script has been aborted.
  resp::RespVersion resp_version_ = resp::RespVersion::kResp2;
  ScriptRandom random_;

  std::map<std::string, Loaded> libraries_;  // Keyed by library name.
  std::shared_ptr<const catalog::Library> loading_;
  int callbacks_ = 0;  // A registry reference to the callbacks of the library that is loading.
  std::vector<catalog::LibraryFunction> functions_;
  size_t functions_bytes_ = 0;
  catalog::LibraryFunction next_function_;
};

}  // namespace kindred::scripting
