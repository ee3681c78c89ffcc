#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/resp/writer.h"
#include "server/lua/library.h"
#include "server/lua/random.h"
#include "server/lua/script.h"

struct lua_State;

namespace kindred {

class Fiber;
class ScriptEngine;

/// Runs one script at a time, up to where it wants something: start(), then resume() until it is at
/// its end, answering in between what it asks. What it holds lives as long as its engine.
class ScriptRunner {
 public:
  enum class Pause : uint8_t {
    kCommand,  // redis.call() or redis.pcall() of arguments(): answer() or refuse()
    kAccess,   // redis.acl_check_cmd() of arguments(): answer_access() or refuse()
    kTurn,     // it has run for a while, and others should
    kEnd,      // write_result()
  };

  explicit ScriptRunner(ScriptEngine& engine);
  ~ScriptRunner();
  ScriptRunner(const ScriptRunner&) = delete;
  ScriptRunner& operator=(const ScriptRunner&) = delete;

  /// Of a script that the engine compiled. `seed`: of math.random.
  void start(const Script& script, std::span<const std::string_view> keys,
             std::span<const std::string_view> args, int32_t seed);
  /// Of a function of a library that is loaded here.
  void start(const Library& library, const LibraryFunction& function,
             std::span<const std::string_view> keys, std::span<const std::string_view> args,
             int32_t seed);
  [[nodiscard]] Pause resume();

  /// Runs a library's code, which registers its functions; end_load() at its end. False with
  /// Redis's words in `error`.
  [[nodiscard]] bool start_load(std::shared_ptr<const Library> library, std::string* error);
  [[nodiscard]] bool end_load(std::string* error);
  bool is_loading() const { return loading_ != nullptr; }
  /// Whether that very one is. What its functions leave in its variables stays, as in Redis, but
  /// each runner has its own.
  bool has_loaded(const Library& library) const;
  /// Those that the last library registered. Once.
  std::vector<LibraryFunction> take_functions() { return std::exchange(functions_, {}); }

  /// Good until the next resume().
  std::span<const std::string_view> arguments() const { return arguments_; }
  /// The source line of that call, or -1 if it was not made by the script's own Lua code.
  int call_line() const;
  /// Whether others should have their turn, though the script asks for something else.
  bool is_turn_over() const;
  /// They have had it. resume() does so after kTurn.
  void begin_turn();
  /// What redis.setresp() asks of replies.
  RespVersion resp_version() const { return resp_version_; }

  /// A whole reply, as a client would get it.
  void answer(std::string_view reply);
  void answer_access(bool is_allowed);
  /// An error that the command did not come to. `text` has no code.
  void refuse(std::string_view text);
  /// Ends the script by an error that it can't catch, at its next step. `text` has no code.
  void abort(std::string_view text);
  bool is_aborted() const { return !abort_text_.empty(); }
  /// Ends the script, wherever it is.
  void finish();

  /// What the script returned, or its error; once, at its end. Of an aborted one always that error.
  void write_result(ReplyWriter& reply);

  // --- for Lua's libraries ---

  /// Takes the arguments of a call, all there are on the stack. False with an error pushed.
  [[nodiscard]] bool take_arguments(lua_State* lua);
  /// Lets go of the thread until the pause is answered. It may end by a Lua error.
  void pause(lua_State* lua, Pause reason);
  /// Pushes the answer; true where it is an error.
  bool push_answer(lua_State* lua);
  /// The same for kAccess, where no answer is an error.
  bool push_access(lua_State* lua);
  void set_resp_version(RespVersion version) { resp_version_ = version; }
  ScriptRandom& random() { return random_; }
  /// No name or description of a function is longer.
  static constexpr size_t kTextBytesMax = size_t{1} << 20;
  /// To be filled, then add_function() takes it with the callback, which is second on the stack. It
  /// returns what is wrong, or null.
  LibraryFunction& next_function();
  const char* add_function(lua_State* lua);
  /// Of the hook that Lua calls every so many instructions.
  void look_at_time(lua_State* lua);
  /// cjson's settings aren't the first ones any more.
  void note_json_changed() { is_json_changed_ = true; }
  bool is_json_changed() const { return is_json_changed_; }

 private:
  friend class ScriptEngine;

  struct Loaded {
    std::weak_ptr<const Library> library;
    int callbacks = 0;  // a reference
  };

  void begin(std::string_view name, int32_t seed);
  void reset_hook();
  void run();
  void clear();
  void show_to_libraries(int table);
  void give_up_load();
  void forget_library(const std::string& name);
  void forget_libraries();
  void end_if_aborted(lua_State* lua);
  bool tells_abort();
  void write_error(ReplyWriter& reply);

  ScriptEngine& engine_;
  std::unique_ptr<Fiber> fiber_;
  lua_State* lua_ = nullptr;  // a thread of the engine's
  int thread_ = 0;            // references
  int globals_ = 0;
  int variables_ = 0;
  int library_globals_ = 0;
  bool is_in_use_ = false;
  bool is_json_changed_ = false;
  std::string name_;  // the script's sha, or the function's name

  Pause reason_ = Pause::kEnd;
  bool has_failed_ = false;
  bool is_closing_ = false;
  uint64_t turn_ends_ns_ = 0;
  std::vector<std::string_view> arguments_;
  lua_State* caller_ = nullptr;  // the thread whose stack holds them
  std::string answer_;
  bool is_refused_ = false;
  bool is_allowed_ = false;
  std::string abort_text_;  // empty: it goes on
  RespVersion resp_version_ = RespVersion::kResp2;
  ScriptRandom random_;

  std::map<std::string, Loaded> libraries_;  // by name
  std::shared_ptr<const Library> loading_;
  int callbacks_ = 0;  // of the library that loads
  std::vector<LibraryFunction> functions_;
  size_t functions_bytes_ = 0;
  LibraryFunction next_function_;
};

}  // namespace kindred
